"""Checks that a state from an outside source, such as a backup, satisfies the invariants that all commands maintain.

One pass reads each record, and keeps none. A violation names the table and the problem, and never quotes a record.
`State.load` has already checked the form of all records, the settings, and that users and tokens refer to each other.
"""

import re
from collections.abc import Callable, Iterator
from hashlib import sha256
from typing import Any, Final, NamedTuple

from cluster.state.api_keys import keys as api_keys
from cluster.state.api_keys.records import API_KEYS, KEYS_MAX, ApiKey
from cluster.state.app.records import (
    ACTIVATIONS,
    ACTIVATIONS_MAX,
    APP_DEVICES,
    VISIT_DIGEST_BYTES,
    Activation,
    AppDevice,
)
from cluster.state.apply import State
from cluster.state.browsers.records import (
    BROWSERS,
    BROWSERS_MAX,
    SPENT_SESSIONS_MAX,
    WEB_SESSIONS,
    WEB_SESSIONS_MAX,
    Browsers,
    WebSessions,
)
from cluster.state.challenges.challenges import ID_BYTES as CHALLENGE_ID_BYTES
from cluster.state.challenges.records import (
    CHALLENGES,
    CHALLENGES_MAX,
    COUNTRIES,
    COUNTRIES_MAX,
    KEPT_MS,
    USER_CHALLENGES,
    Challenge,
)
from cluster.state.clients.records import CLIENTS_MAX, CONNECTORS, LEASES, LEASES_MAX, ROLES, Lease, Roles
from cluster.state.core.names import NODE_NAME, client_prefix, is_user_id, serial_key
from cluster.state.core.records import REQUEST_KEY_BYTES
from cluster.state.core.results import Reason
from cluster.state.core.store import IDENTITY, REQUEST_KEY, RESTORED, SINGLE, USER_TABLES, Table
from cluster.state.genesis import DIGEST_BYTES, UNFILLED_INDEX
from cluster.state.mail.records import MAILS, MAILS_FAILED, MAILS_MAX, MAILS_OF_A_USER_MAX, USER_MAILS
from cluster.state.members.records import (
    BACKUP_REQUEST,
    FORMER_MEMBERS,
    FORMER_MEMBERS_KEPT,
    INVITATION_ID_BYTES,
    INVITATIONS,
    JOIN_CODES,
    JOIN_CODES_MAX,
    LAST_BACKUP,
    MEMBERS,
    MEMBERS_MAX,
    TRANSFERS,
    Invitation,
    Member,
)
from cluster.state.sessions.records import (
    LINKS,
    LINKS_MAX,
    OWN_ACCESS,
    SESSIONS,
    SESSIONS_MAX,
    SPENT,
    SPENT_MAX,
    Link,
    Session,
)
from cluster.state.sign_in.continuations import CONTENTS_BYTES_MAX, CONTINUATIONS_MAX, ID_BYTES
from cluster.state.sign_in.records import (
    ATTEMPTS,
    ATTEMPTS_KEPT,
    CONTINUATIONS,
    LOCKOUTS,
    Attempt,
    Failures,
)
from cluster.state.site import records as site
from cluster.state.site import revisions
from cluster.state.tokens.code_search import find_invalid_parameter
from cluster.state.tokens.records import (
    COUNTER_MAX,
    NUMBERED_TOKENS_MAX,
    PASSKEYS,
    SERIAL_NUMBERS,
    TOKENS,
    Token,
    TokenType,
)
from cluster.state.tokens.token_ids import can_have_stray_ids
from cluster.state.users.group_methods import GROUPS_MAX
from cluster.state.users.records import (
    BINDINGS,
    BOUND_USERS,
    DELETED_USERS,
    DELETED_USERS_MAX,
    GROUP_METHODS,
    RESTORABLE_TOKENS,
    RESTORABLE_TOKENS_MAX,
    USERS,
    Binding,
    DeletedUser,
    Method,
    RestorableToken,
    User,
)
from factors.otp import STEP_NONE

_ID: Final = re.compile(r"[0-9a-f]{32}")
_MEMBER_KEY: Final = re.compile(rb"[0-9a-f]{32}")
_REASONS: Final = frozenset(Reason)


class Violation(NamedTuple):
    """A condition in a table that no command can produce."""

    table: str
    what: str

    def __str__(self) -> str:
        return f"table {self.table!r}: {self.what}"


def find_violations(
    state: State, on_progress: Callable[[int, int], None] = lambda _done, _total: None
) -> Iterator[Violation]:
    """Yield all violations; a valid state has none. Never raises an error."""
    yield from _check_whole_state(state)
    done = 0
    total = sum(state.count(table) for table, _ in _CHECKS)
    for table, check in _CHECKS:
        problems: list[tuple[bytes, str]] = []
        for piece in filter(None, state.pieces(table)):
            for key, packed in piece.items():
                if problem := check(state, key, table.decode(packed)):
                    problems.append((key, problem))
            done += len(piece)
            on_progress(done, total)
        yield from (Violation(table.name, problem) for _, problem in sorted(problems))
    users = set[bytes]()
    for piece in state.pieces(USERS):  # in small steps, since a node runs this beside its event loop
        users.update(piece)
        on_progress(done, total)
    for table in _OF_USERS:
        unknown = 0
        for piece in filter(None, state.pieces(table)):
            unknown += len(set(piece) - users)
            on_progress(done, total)
        if unknown:
            yield Violation(table.name, f"{unknown} records belong to no user")
    yield from _check_members(state)


def _check_whole_state(state: State) -> Iterator[Violation]:
    identity = state.identity
    position = state.position
    if position.index == UNFILLED_INDEX:
        yield Violation(IDENTITY.name, "the node had joined and was not filled yet with the data of the cluster")
    if position.index < 0 or position.term < 0 or position.stamp_ms < 0 or len(position.running_digest) != DIGEST_BYTES:
        yield Violation(IDENTITY.name, "the position in the log is impossible")
    if not (_ID.fullmatch(identity.cluster_id) and _ID.fullmatch(identity.incarnation_id)):
        yield Violation(IDENTITY.name, "an id is not 32 hexadecimal digits")
    if identity.incarnation_counter < 1:
        yield Violation(IDENTITY.name, "the incarnation's counter is below 1")
    if identity.command_version < 1:
        yield Violation(IDENTITY.name, "the command version is below 1")
    request_key = state.read(REQUEST_KEY, SINGLE)
    if request_key is None or len(request_key.key) != REQUEST_KEY_BYTES:
        yield Violation(REQUEST_KEY.name, f"the key does not have {REQUEST_KEY_BYTES} bytes")
    for table, records_max in RECORDS_MAX:
        if state.count(table) > records_max:
            yield Violation(table.name, f"the table has more than {records_max} records")


def _check_members(state: State) -> Iterator[Violation]:
    members = {key: member for key in state.keys(MEMBERS) if (member := state.read(MEMBERS, key))}
    if not any(member.voter for member in members.values()):
        yield Violation(MEMBERS.name, "no member has a vote")
    addresses = [address for member in members.values() for address in (member.peer_address, member.client_address)]
    if len(set(addresses)) < len(addresses):
        yield Violation(MEMBERS.name, "two members have the same address")
    if len({member.name for member in members.values()}) < len(members):
        yield Violation(MEMBERS.name, "two members have the same name")
    if not members.keys().isdisjoint(state.keys(FORMER_MEMBERS)):
        yield Violation(FORMER_MEMBERS.name, "a removed member is still a member")


def _check_user(state: State, key: bytes, user: User) -> str | None:
    if not is_user_id(key) or not _is_text(key):
        return "a user id is empty, too long or not UTF-8"
    if len(set(user.token_ids)) < len(user.token_ids) and not can_have_stray_ids(state.identity.command_version):
        return "a user has the same token twice"
    return None


def _check_deleted_user(_state: State, _key: bytes, deleted: DeletedUser) -> str | None:
    tables = dict(deleted.records).keys()
    restorable_tables = {table.name for table in USER_TABLES if table.of_user is RESTORED}
    if USERS.name not in tables or not tables <= restorable_tables:
        return "a deleted user has no account, or a record that must not be restored"
    # A stray ID may have brought another user's passkey here, which is never restored: see `token_ids`.
    tokens = (each.token for each in deleted.devices if each.token and each.token.type is not TokenType.PASSKEY)
    is_own = all(token.user_id == deleted.user_id for token in tokens)
    return None if is_own else "a deleted user has another user's token"


def _check_token(state: State, key: bytes, token: Token) -> str | None:
    if token.type is TokenType.PASSKEY:
        return None if state.read(PASSKEYS, key) else "a passkey is not in the list of passkeys"
    if token.type is TokenType.STORE_APP:
        return None if state.read(APP_DEVICES, key) else "a store app is not among the app devices"
    if token.serial and state.read(SERIAL_NUMBERS, serial_key(token.serial)) != key.decode():
        return "two tokens have the same serial number"
    # After a token has used the highest counter, its next expected counter is one above the maximum.
    parameter = find_invalid_parameter(token, token.secret, COUNTER_MAX + 1)
    if not parameter and token.last_step < STEP_NONE:
        parameter = "step"
    return f"the {parameter} of a token is out of range" if parameter else None


def _check_restorable_token(state: State, _key: bytes, kept: RestorableToken) -> str | None:
    is_present = state.read_packed(TOKENS, kept.token_id.encode()) is not None
    # At command version 14, a passkey can get the ID of a kept token without codes: see `token_ids`.
    return "a token is both present and deleted" if is_present and kept.token.type.has_codes else None


def _check_failures(_state: State, _key: bytes, failures: Failures) -> str | None:
    if not failures.failures_ms and not failures.locked_until_ms:
        return "a record has neither a failure nor a lock"
    if list(failures.failures_ms) != sorted(failures.failures_ms):
        return "failures are not in order of time"
    if len(failures.passcodes) > len(failures.failures_ms):
        return "there are more passcodes than failures"
    return None


def _check_attempts(_state: State, _key: bytes, attempts: list[Attempt]) -> str | None:
    if len(attempts) > ATTEMPTS_KEPT:
        return f"a user has more than {ATTEMPTS_KEPT} attempts"
    return "an attempt has an unknown reason" if {each.reason for each in attempts} - _REASONS else None


def _check_user_mails(state: State, key: bytes, mail_ids: tuple[bytes, ...]) -> str | None:
    mails = [state.read(MAILS, each) or state.read(MAILS_FAILED, each) for each in mail_ids]
    if any(mail is None or mail.user_id.encode() != key for mail in mails):
        return "a user's list has another user's mail"
    is_valid = 0 < len(set(mail_ids)) == len(mail_ids) <= MAILS_OF_A_USER_MAX
    return None if is_valid else "a user's list is empty or too long, or has a mail twice"


def _check_roles(state: State, key: bytes, roles: Roles) -> str | None:
    if not key.startswith(client_prefix(state.identity.cluster_id).encode()) or not _is_text(key):
        return "an identity belongs to another cluster"
    if list(roles.roles) != sorted(set(roles.roles)):
        return "roles are not sorted, or not unique"
    return None


def _check_api_key(_state: State, name: bytes, key: ApiKey) -> str | None:
    wrong = api_keys.out_of_range(name.decode(errors="replace"), key)
    return f"an API key has an invalid value in {wrong}" if wrong else None


def _check_member(_state: State, key: bytes, member: Member) -> str | None:
    if _MEMBER_KEY.fullmatch(key) is None:
        return "an id is not 32 hexadecimal digits"
    return None if member.name and member.peer_address and member.client_address else "a name or an address is empty"


def _check_lease(_state: State, key: bytes, lease: Lease) -> str | None:
    return None if lease.epoch >= 1 and key and _is_text(key) else "an epoch is below 1, or a name is not UTF-8"


def _check_invitation(_state: State, key: bytes, invitation: Invitation) -> str | None:
    if len(key) != 2 * INVITATION_ID_BYTES or not invitation.secret_digest:
        return "an invitation's id or secret has a wrong length"
    return None


def _check_continuation(_state: State, key: bytes, contents: bytes) -> str | None:
    if len(key) != ID_BYTES or not 0 < len(contents) <= CONTENTS_BYTES_MAX:
        return "the length of an id or of its data is out of range"
    return None


def _check_challenge(state: State, key: bytes, challenge: Challenge) -> str | None:
    if len(key) != CHALLENGE_ID_BYTES or bool(challenge.phones) == (challenge.method is Method.APP):
        return "the length of an id is wrong, or there is no phone, or one for the app"
    if challenge.until_ms > challenge.began_ms + KEPT_MS:
        return "a challenge lasts too long"
    if not challenge.state.is_open or not challenge.user_id:
        return None
    user_challenges = state.read(USER_CHALLENGES, challenge.user_id.encode())
    return (
        None
        if user_challenges is not None and user_challenges.latest == key
        else "a user has two open challenges, or there is no such user"
    )


def _check_session(state: State, key: bytes, session: Session) -> str | None:
    own_access = state.read(OWN_ACCESS, session.user_id.encode())
    return None if own_access is not None and key in own_access.sessions else "a session is not in the list of its user"


def _check_link(state: State, key: bytes, link: Link) -> str | None:
    own_access = state.read(OWN_ACCESS, link.user_id.encode())
    return (
        None if own_access is not None and own_access.link == key else "a user has two links, or there is no such user"
    )


def _check_browsers(state: State, key: bytes, browsers: Browsers) -> str | None:
    is_fine = state.read_packed(USERS, key) is not None and len(browsers.browsers) <= BROWSERS_MAX
    return None if is_fine else "a user has too many remembered browsers, or there is no such user"


def _check_web_sessions(state: State, key: bytes, web_sessions: WebSessions) -> str | None:
    is_fine = state.read_packed(USERS, key) is not None and len(web_sessions.sessions) <= WEB_SESSIONS_MAX
    is_fine = is_fine and len(web_sessions.spent) <= SPENT_SESSIONS_MAX
    return None if is_fine else "a user has too many sessions of single sign-on, or there is no such user"


def _check_passkey(state: State, key: bytes, _is_one: bool) -> str | None:
    token = state.read(TOKENS, key)
    return None if token is not None and token.type is TokenType.PASSKEY else "a passkey is not among the tokens"


def _check_app_device(state: State, key: bytes, device: AppDevice) -> str | None:
    token = state.read(TOKENS, key)
    if token is None or token.type.has_codes:
        return "an app device is not among the tokens"
    return None if len(device.visit) == VISIT_DIGEST_BYTES else "the length of a visit's digest is wrong"


def _check_activation(state: State, key: bytes, activation: Activation) -> str | None:
    own_access = state.read(OWN_ACCESS, activation.user_id.encode())
    is_listed = own_access is not None and key in own_access.activations
    return None if is_listed else "an activation code is not in the list of its user"


def _check_binding(state: State, key: bytes, binding: Binding) -> str | None:
    user_id = state.read(BOUND_USERS, binding.account.encode())
    return None if user_id is not None and user_id.encode() == key else "the account leads to another user"


def _check_bound_user(state: State, key: bytes, user_id: str) -> str | None:
    binding = state.read(BINDINGS, user_id.encode())
    return None if binding is not None and binding.account.encode() == key else "the user has another account"


def _check_site_head(state: State, key: bytes, head: site.Head) -> str | None:
    is_stored = head.revision > 0 and state.read_packed(site.REVISIONS, revisions.key_of(head.revision)) is not None
    return None if key == SINGLE and (is_stored or not head.revision) else "the present revision is missing"


def _check_part(_state: State, key: bytes, data: bytes) -> str | None:
    return None if sha256(data).digest() == key else "a part has another digest"


def _check_upload(state: State, key: bytes, _until_ms: int) -> str | None:
    return _check_parts_exist(state, (key,))


def _check_parts_exist(state: State, parts: site.Parts) -> str | None:
    return "a part is missing" if any(state.read_packed(site.PARTS, each) is None for each in parts) else None


def _check_revision(state: State, key: bytes, revision: site.Revision) -> str | None:
    if not 0 < int.from_bytes(key) <= revisions.head_of(state).revision:
        return "a revision's number is out of range"
    return _check_parts_exist(state, revision.parts)


def _check_secret(state: State, key: bytes, secret: site.Secret) -> str | None:
    if not site.SECRET_NAME.fullmatch(key.decode(errors="replace")) or not secret.parts:
        return "a secret has an invalid name, or no value"
    return _check_parts_exist(state, secret.parts + secret.previous)


def _check_need(state: State, key: bytes, need: site.Need) -> str | None:
    allowed_roles = site.SERVICE_ROLES.get(key.decode(errors="replace"))
    if allowed_roles is None or not set(need.roles) <= allowed_roles:
        return "a service is unknown, or has a role that it may not have"
    is_missing = any(not state.read_packed(site.SECRETS, name.encode()) for name in need.secrets)
    return "a secret is missing" if is_missing else None


def _check_machine(state: State, key: bytes, machine: site.Machine) -> str | None:
    if not NODE_NAME.fullmatch(key.decode(errors="replace")) or not set(machine.services) <= site.SERVICE_ROLES.keys():
        return "a machine has an invalid name, or an unknown service"
    return None if machine.enrolled_ms <= revisions.head_of(state).enrolled_ms else "an enrollment was not recorded"


def _check_machine_report(state: State, key: bytes, _report: site.MachineReport) -> str | None:
    return None if state.read_packed(site.MACHINES, key) else "a report belongs to no machine"


def _is_text(key: bytes) -> bool:
    try:
        key.decode()
    except UnicodeDecodeError:
        return False
    return True


_OF_USERS: Final = tuple(table for table in USER_TABLES if table is not USERS)
_CHECKS: Final[tuple[tuple[Table[Any], Callable[[State, bytes, Any], str | None]], ...]] = (
    (USERS, _check_user),
    (DELETED_USERS, _check_deleted_user),
    (TOKENS, _check_token),
    (RESTORABLE_TOKENS, _check_restorable_token),
    *((table, _check_failures) for table in LOCKOUTS),
    (ATTEMPTS, _check_attempts),
    (USER_MAILS, _check_user_mails),
    (BINDINGS, _check_binding),
    (BOUND_USERS, _check_bound_user),
    (ROLES, _check_roles),
    (API_KEYS, _check_api_key),
    (MEMBERS, _check_member),
    (LEASES, _check_lease),
    (INVITATIONS, _check_invitation),
    (CONTINUATIONS, _check_continuation),
    (CHALLENGES, _check_challenge),
    (SESSIONS, _check_session),
    (LINKS, _check_link),
    (BROWSERS, _check_browsers),
    (WEB_SESSIONS, _check_web_sessions),
    (PASSKEYS, _check_passkey),
    (APP_DEVICES, _check_app_device),
    (ACTIVATIONS, _check_activation),
    (site.HEAD, _check_site_head),
    (site.PARTS, _check_part),
    (site.UPLOADS, _check_upload),
    (site.REVISIONS, _check_revision),
    (site.SECRETS, _check_secret),
    (site.KEPT_SECRETS, _check_secret),
    (site.NEEDS, _check_need),
    (site.MACHINES, _check_machine),
    (site.MACHINE_REPORTS, _check_machine_report),
)
RECORDS_MAX: Final[tuple[tuple[Table[Any], int], ...]] = (
    (MEMBERS, MEMBERS_MAX),
    (FORMER_MEMBERS, FORMER_MEMBERS_KEPT),
    (LEASES, 2 * LEASES_MAX),  # those of nodes are counted separately
    (ROLES, CLIENTS_MAX + 1_000),  # the cluster's initial clients do not count against the limit
    (API_KEYS, KEYS_MAX),
    (DELETED_USERS, DELETED_USERS_MAX),
    (RESTORABLE_TOKENS, RESTORABLE_TOKENS_MAX),
    (TRANSFERS, 1),
    (JOIN_CODES, JOIN_CODES_MAX),
    (LAST_BACKUP, 1),
    (BACKUP_REQUEST, 1),
    (MAILS, MAILS_MAX),
    (MAILS_FAILED, MAILS_MAX),
    (CONNECTORS, LEASES_MAX),
    (CONTINUATIONS, CONTINUATIONS_MAX),
    (SERIAL_NUMBERS, NUMBERED_TOKENS_MAX),
    (CHALLENGES, CHALLENGES_MAX),
    (COUNTRIES, COUNTRIES_MAX),
    (SESSIONS, SESSIONS_MAX),
    (LINKS, LINKS_MAX),
    (SPENT, SPENT_MAX),
    (ACTIVATIONS, ACTIVATIONS_MAX),
    (GROUP_METHODS, GROUPS_MAX),
    (site.PARTS, site.PARTS_MAX),
    (site.REVISIONS, site.REVISIONS_KEPT + 1),
    (site.SECRETS, site.SECRETS_MAX),
    (site.MACHINES, site.MACHINES_MAX),
)
