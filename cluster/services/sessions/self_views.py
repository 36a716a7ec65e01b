"""Builds the GetSelf response, which the portal shows to a user."""

from cluster.services.challenges.phones import last_digits
from cluster.services.views import app_message, browser_messages, web_session_messages
from cluster.state.apply import State
from cluster.state.break_in import exposure
from cluster.state.core.results import REMEMBERED_BROWSER, Decision
from cluster.state.rules import enforcement, permitted
from cluster.state.rules.devices import needs_approval, would_need_approval
from cluster.state.rules.requirements import methods_at
from cluster.state.sessions import links, own_details, own_rights, second_proof
from cluster.state.sessions.own_rights import Right
from cluster.state.sessions.records import Proof, Session
from cluster.state.settings.records import OwnRules
from cluster.state.sign_in import reads as sign_in_reads
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.proofs import proof_of
from cluster.state.sign_in.reads import AttemptView
from cluster.state.site.programs import applications_by_service
from cluster.state.tokens import reads as token_reads
from cluster.state.tokens.reads import TokenView
from cluster.state.tokens.records import TokenStatus, TokenType
from cluster.state.users import reads as user_reads
from cluster.state.users.fraud_reports import REPORTED
from cluster.state.users.records import NOBODY, Method
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import people_pb2
from watchword.v1 import self_service_pb2 as messages


def self_message(state: State, session: Session) -> messages.Self:
    now_ms = state.position.stamp_ms
    key = session.user_id.encode()
    user = user_reads.get_user(state, session.user_id, now_ms)
    assert user is not None, "a session belongs to a user"
    details = user.person or NOBODY
    devices = [
        each for each in token_reads.list_tokens(state, session.user_id) or () if each.status is not TokenStatus.PENDING
    ]
    pin_required = bool(state.settings.oath_pin)
    rules = OwnRules.from_settings(state.settings)
    second_proofs = second_proof.list_available_proofs(state, session.user_id)
    limiting = enforcement.rules_for(state, state.access_rules, session.user_id, now_ms)
    return messages.Self(
        user_id=session.user_id,
        display_name=details.display_name,
        until_ms=session.until_ms,
        proof=authentication.Proof.ValueType(session.proof),
        confirmed=session.confirmed,
        may=_permissions(state, session, has_factor=working_factors.has_any(state, key, now_ms)),
        devices=(device_message(each, waits=needs_approval(state, limiting, key, each.token_id)) for each in devices),
        approval_needed_for=map(authentication.Proof.ValueType, sorted(would_need_approval(state, limiting, session))),
        recovery_codes=user.recovery_codes,
        has_pin=user.pin_changed_ms is not None and not (session.for_pin and links.may_choose_pin(state, key)),
        needs_pin=pin_required or details.pin_mode,
        pin_due=user.pin_due,
        pin_length_min=state.settings.pin_length_min,
        phone=last_digits(details.phone) if details.phone else "",
        backup_phone=last_digits(details.backup_phone) if details.backup_phone else "",
        phone_barred=details.is_barred(details.phone),
        backup_phone_barred=details.is_barred(details.backup_phone),
        phone_methods=map(people_pb2.Method.ValueType, own_details.test_methods(state, details, now_ms)),
        method=people_pb2.Method.ValueType(
            working_factors.method_to_ask_first(state, key, details) or Method.OATH_TOKEN
        ),
        methods=map(people_pb2.Method.ValueType, working_factors.selectable_methods(state, key, now_ms)),
        language=details.language,
        has_mail=bool(details.mail),
        uses_gateway=_needs_more_than_passkeys(state, session.user_id, now_ms),
        sign_ins=[_sign_in_message(state, each) for each in sign_in_reads.list_attempts(state, session.user_id)],
        browsers=browser_messages(state, session.user_id, now_ms),
        web_sessions=web_session_messages(state, session.user_id, now_ms),
        exposed=exposure.is_exposed(state, session),
        needs_second_proof=own_rights.needs_second_proof(session, rules),
        second_proofs=map(messages.SecondProof.ValueType, second_proofs),
        needs_portal_pin=not second_proofs and not rules.code_alone,
    )


def _permissions(state: State, session: Session, *, has_factor: bool) -> messages.Permissions:
    """Return what the session may do. Nothing is permitted while the second proof is missing."""
    rules = OwnRules.from_settings(state.settings)

    def may(right: Right) -> bool:
        if exposure.is_exposed(state, session):
            return False
        return not own_rights.needs_second_proof(session, rules) and own_rights.is_allowed(session, right, rules)

    return messages.Permissions(
        devices=may("devices"),
        passkeys=may("devices") and bool(state.settings.passkey_domain),
        recovery_codes=may("recovery_codes") and has_factor,
        pin=may("pin"),
        phones=may("phones"),
        method=may("method"),
        app=may("devices") and bool(state.settings.app_address),
    )


def device_message(token: TokenView, *, waits: bool = False) -> messages.Device:
    if token.type is TokenType.PASSKEY:
        type_ = messages.DEVICE_TYPE_PASSKEY
    else:
        is_app = token.is_hardware is False
        type_ = messages.DEVICE_TYPE_APP if is_app else messages.DEVICE_TYPE_HARDWARE
    return messages.Device(
        token_id=token.token_id,
        type=type_,
        name=token.name,
        enabled=token.status is TokenStatus.ACTIVE,
        created_ms=token.created_ms,
        last_used_ms=token.last_used_ms,
        synced=token.synced,
        needs_approval=waits,
        serial=token.serial,
        app=app_message(token.app),
    )


def _needs_more_than_passkeys(state: State, user_id: str, now_ms: int) -> bool:
    return any(
        Proof.PASSKEY not in methods_at(state, service, name)
        and permitted.exclusion_of(state, name, user_id, now_ms) is None
        for service, names in applications_by_service(state).items()
        for name in names
    )


def _sign_in_message(state: State, attempt: AttemptView) -> messages.SignIn:
    return messages.SignIn(
        at_ms=attempt.at_ms,
        accepted=attempt.decision is Decision.ACCEPT,
        method=authentication.Proof.ValueType(proof_of(state, attempt.token_id)),
        token_id=attempt.token_id if token_reads.get_token(state, attempt.token_id) else "",
        client=authentication.ClientInfo(application=attempt.application, address=attempt.address),
        remembered=attempt.token_id == REMEMBERED_BROWSER,
        reported=attempt.note == REPORTED,
    )
