"""Converts records of the state into messages for clients. No message contains a secret."""

from typing import Any

from cluster.state.app.records import AppDevice
from cluster.state.apply import State
from cluster.state.browsers.forgetting import list_remembered, web_sessions
from cluster.state.challenges import reads as challenge_reads
from cluster.state.clients import reads as client_reads
from cluster.state.clients.reads import ClientView
from cluster.state.core.sourced_groups import LOCAL
from cluster.state.rules import memberships
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.reads import AttemptView
from cluster.state.staff.records import STAFF
from cluster.state.tokens.reads import TokenView
from cluster.state.users import former_ties, standing
from cluster.state.users.fields import ALLOWED, ENABLED, FIELDS
from cluster.state.users.group_methods import methods_of
from cluster.state.users.local_groups import is_name
from cluster.state.users.reads import UserView, get_details, get_user
from cluster.state.users.records import NOBODY, Method, UserDetails
from watchword.enrollment import never_enrolled
from watchword.gateway_exemptions import EnrollmentStatus
from watchword.v1 import accounts_pb2, administration_pb2, app_pb2, authentication_pb2, browsers_pb2, people_pb2
from watchword.v1.groups_pb2 import GroupName
from watchword.v1.identities_pb2 import Standing

# The enumerations of the state have the numbers of the contract, which a test checks.


def user_message(user: UserView) -> administration_pb2.User:
    pin = None
    if user.pin_changed_ms is not None:
        pin = administration_pb2.PinState(changed_ms=user.pin_changed_ms, due=user.pin_due)
    return administration_pb2.User(
        user_id=user.user_id,
        state=administration_pb2.USER_STATE_ENABLED if user.enabled else administration_pb2.USER_STATE_DISABLED,
        created_ms=user.created_ms,
        lockout=administration_pb2.Lockout(
            locked=user.locked, locked_until_ms=user.locked_until_ms, failures=user.failures
        ),
        token_count=user.token_count,
        pin=pin,
        recovery_codes=user.recovery_codes,
        locked_without_password_until_ms=user.locked_apart_until_ms,
        bypass_until_ms=user.bypass_until_ms,
        person=None if user.person == NOBODY else details_message(user.person),
        source=source_message(user.person) if user.person.source else None,
        had_token=user.had_token,
        barred_phones=user.person.barred,
        local_groups=user.person.groups,
    )


def add_user_status(user: administration_pb2.User, state: State, now_ms: int) -> administration_pb2.User:
    """Add the user's role, groups, block, allowed methods, call pause and phone delay to the message, and return it."""
    block = challenge_reads.get_block(state, user.user_id, now_ms)
    if block is not None:
        by = client_reads.full_client(state, block.by)
        block_message = administration_pb2.Block(
            since_ms=block.since_ms, until_ms=block.until_ms, by=by, reason=block.reason
        )
        user.block.CopyFrom(block_message)
    staff = state.read(STAFF, user.user_id.encode())
    if staff is not None:
        user.role = administration_pb2.Role.Value(f"ROLE_{staff.role.name}")
        user.scope.extend(staff.scope)
    details = get_details(state, user.user_id)
    if until_ms := details.delayed_until_ms(now_ms):
        user.phone_delay.CopyFrom(administration_pb2.PhoneDelay(phones=details.phones_at(now_ms), until_ms=until_ms))
    methods = methods_of(state, details)
    if working_factors.has_app(state, user.user_id.encode()):
        methods |= {Method.APP}
    user.methods.extend(map(people_pb2.Method.ValueType, sorted(methods)))
    user.paused_until_ms = challenge_reads.paused_until_ms(state, user.user_id, now_ms)
    user.standing = Standing.ValueType(standing.standing_of(state, user.user_id))
    user.groups.extend(group_messages(state, user.user_id))
    user.former_groups.extend(former_ties.read_ties(state, user.user_id.encode()).groups)
    return user


def group_messages(state: State, user_id: str) -> list[GroupName]:
    """Return the user's groups with their sources. If the field `group` lists several names, only its parts count."""
    groups = memberships.with_sources(state, user_id.encode(), get_details(state, user_id))
    return [GroupName(source=source, name=name) for source, name in groups if source != LOCAL or is_name(name)]


def details_message(details: UserDetails) -> people_pb2.Person:
    """Return a message with the fields that are set. `enabled` is left out: it is in the user's state."""
    stored = {name: getattr(details, name) for name in FIELDS if name != ENABLED}
    values: dict[str, Any] = {name: value for name, value in stored.items() if value or isinstance(value, bool)}
    if details.allowed:
        values[ALLOWED] = people_pb2.Methods(methods=map(people_pb2.Method.ValueType, details.allowed))
    return people_pb2.Person(**values)


def source_message(details: UserDetails) -> people_pb2.Source:
    return people_pb2.Source(
        name=details.source, id=details.source_id, overrides=details.overrides, left_ms=details.left_ms
    )


def token_message(token: TokenView) -> administration_pb2.Token:
    return administration_pb2.Token(
        token_id=token.token_id,
        user_id=token.user_id,
        type=administration_pb2.TokenType.ValueType(token.type),
        state=administration_pb2.TokenState.ValueType(token.status),
        algorithm=administration_pb2.Algorithm.ValueType(token.algorithm),
        digits=token.digits,
        period=token.period_s,
        created_ms=token.created_ms,
        last_used_ms=token.last_used_ms,
        drift_steps=token.drift_steps,
        counter=token.counter,
        serial=token.serial,
        name=token.name,
        passkey_domain=token.domain,
        synced=token.synced,
        syncable=token.syncable,
        app=app_message(token.app),
        added_by=accounts_pb2.AddedBy.ValueType(token.added_by),
        approved=token.approved,
        linked=token.linked,
        hardware=token.is_hardware if token.serial else None,
    )


def app_message(device: AppDevice | None) -> app_pb2.AppDevice | None:
    return None if device is None else app_pb2.AppDevice(push=bool(device.push_address), seen_ms=device.seen_ms)


def attempt_message(attempt: AttemptView) -> administration_pb2.Attempt:
    return administration_pb2.Attempt(
        at_ms=attempt.at_ms,
        decision=authentication_pb2.Decision.ValueType(attempt.decision),
        reason=authentication_pb2.Reason.ValueType(attempt.reason),
        token_id=attempt.token_id,
        client_identity=attempt.client,
        client=authentication_pb2.ClientInfo(application=attempt.application, address=attempt.address),
        note=attempt.note,
        count=attempt.count,
    )


def client_message(client: ClientView) -> administration_pb2.Client:
    return administration_pb2.Client(
        name=client.name,
        identity=client.identity,
        roles=[administration_pb2.Role.Value(f"ROLE_{role.name}") for role in client.roles],
        scope=client.scope,
        application=client.application,
        created_ms=client.created_ms,
        created_by=client.created_by,
        revoked_ms=client.revoked_ms,
        revoked_by=client.revoked_by,
        certificates=[
            administration_pb2.Certificate(
                serial=certificate.serial.hex(),
                issued_ms=certificate.issued_ms,
                valid_until_ms=certificate.valid_until_ms,
            )
            for certificate in client.certificates
        ],
    )


def web_session_messages(state: State, user_id: str, now_ms: int) -> list[browsers_pb2.RememberedBrowser]:
    """The user's sessions of single sign-on, newest first."""
    return [
        browsers_pb2.RememberedBrowser(
            browser_id=each.id,
            application=", ".join(each.applications),
            name=each.name,
            method=authentication_pb2.Proof.ValueType(each.factors[0].proof),
            signed_in_ms=each.signed_in_ms,
            until_ms=each.until_ms,
        )
        for each in sorted(web_sessions(state, user_id, now_ms), key=lambda each: -each.signed_in_ms)
    ]


def browser_messages(state: State, user_id: str, now_ms: int) -> list[browsers_pb2.RememberedBrowser]:
    """The user's remembered browsers, newest first."""
    return [
        browsers_pb2.RememberedBrowser(
            browser_id=each.id,
            application=each.application,
            name=each.name,
            method=authentication_pb2.Proof.ValueType(each.proof),
            signed_in_ms=each.signed_in_ms,
            until_ms=each.until_ms,
        )
        for each in reversed(list_remembered(state, user_id, now_ms))
    ]


def enrollment_status(state: State, user_id: str, now_ms: int) -> EnrollmentStatus:
    """The status by which a gateway's options `require_token` and `require_user_match` decide."""
    if (user := get_user(state, user_id, now_ms)) is None:
        return EnrollmentStatus.UNKNOWN
    is_new = never_enrolled(add_user_status(user_message(user), state, now_ms))
    return EnrollmentStatus.NEVER_HAD_A_TOKEN if is_new else EnrollmentStatus.USER
