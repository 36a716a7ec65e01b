"""A user and the user's sign-ins, for --json and as lines and rows."""

from functools import cache
from typing import TYPE_CHECKING, Any

from tools.scopes import with_scope
from tools.times import moment
from tools.users.detail_view import contact_lines, details_document

if TYPE_CHECKING:
    from tools.session import Session
    from watchword.v1 import administration_pb2 as administration

COLUMNS = ("USER", "STATE", "TOKENS", "FAILURES", "LOCKED UNTIL", "CREATED")
CORE = ("USER", "STATE", "TOKENS", "LOCKED UNTIL")
CONTACT_FIELDS = ("display_name", "phone", "mail")  # `user list --wide` shows each of them that a listed user has
STANDINGS = {
    "local": "local user, without a directory account",
    "unmatched": "unmatched: neither synchronized nor marked with `watchword user local`",
}
NO_PHONES = "none"  # in place of the numbers, for `user confirm-phones`
ATTEMPT_COLUMNS = ("ATTEMPT", "DECISION", "REASON", "TOKEN", "ASKED BY", "APPLICATION", "ADDRESS", "NOTE")
ATTEMPT_CORE = ("ATTEMPT", "DECISION", "REASON", "APPLICATION", "ADDRESS")


def user_document(user: administration.User) -> dict[str, Any]:
    """A user for --json; times are milliseconds since 1970, or null."""
    return {
        "user_id": user.user_id,
        "state": state_of(user),
        "created_ms": user.created_ms,
        "locked": user.lockout.locked,
        "locked_until_ms": user.lockout.locked_until_ms or None,
        "failures": user.lockout.failures,
        "token_count": user.token_count,
        "pin": {"changed_ms": user.pin.changed_ms, "due": user.pin.due} if user.HasField("pin") else None,
        "recovery_codes": user.recovery_codes,
        "bypass_until_ms": user.bypass_until_ms or None,
        "locked_without_password_until_ms": user.locked_without_password_until_ms or None,
        "blocked_until_ms": user.block.until_ms or None,
        "paused_until_ms": user.paused_until_ms or None,
        "role": role_of(user),
        "standing": standing_of(user),
        "scope": list(user.scope),
        "barred_phones": list(user.barred_phones),
        "person": details_document(user.person, user.source),
    }


def groups_of(user: administration.User) -> list[str]:
    return [f"{each.source}:{each.name}" for each in user.groups]


def state_of(user: administration.User) -> str:
    return _name_value("state", user.state, "USER_STATE_")


def standing_of(user: administration.User) -> str | None:
    """Return "synchronized", "local" or "unmatched". Lists of users, and sites without a directory, have none."""
    return _name_value("standing", user.standing, "STANDING_") or None


def role_of(user: administration.User) -> str | None:
    """Return the user's console role, if any."""
    return _name_value("role", user.role, "ROLE_") or None


@cache
def _name_value(field: str, value: int, prefix: str) -> str:
    """Name the value of one of a user's enum fields. It is cached, since a listing asks for every user."""
    from watchword.client import name_of
    from watchword.v1.administration_pb2 import Role, UserState
    from watchword.v1.identities_pb2 import Standing

    return name_of({"state": UserState, "standing": Standing, "role": Role}[field], value, prefix).lower()


def user_row(user: administration.User) -> tuple[str, ...]:
    lockout = user.lockout
    until = (moment(lockout.locked_until_ms) or "until unlocked") if lockout.locked else ""
    barred = "blocked" if user.HasField("block") else "locked" if lockout.locked else ""
    return (
        user.user_id,
        barred if barred and state_of(user) == "enabled" else state_of(user),
        str(user.token_count),
        "" if lockout.locked else str(lockout.failures),  # a lock resets the count
        until,
        moment(user.created_ms),
    )


def detail_lines(user: administration.User) -> list[str]:
    """Describe the user's PIN, recovery codes, bypass and contact details."""
    lines = [with_scope(f"works in the console as {role_of(user)}", user.scope)] if user.role else []
    if line := STANDINGS.get(standing_of(user) or ""):
        lines.append(line)
    if user.HasField("pin"):
        due = ", to be changed at the next sign-in" if user.pin.due else ""
        lines.append(f"PIN since {moment(user.pin.changed_ms)}{due}")
    if user.recovery_codes:
        lines.append(f"recovery codes left: {user.recovery_codes}")
    if user.bypass_until_ms:
        lines.append(f"a bypass is valid until {moment(user.bypass_until_ms)}")
    if user.locked_without_password_until_ms:
        until = moment(user.locked_without_password_until_ms)
        lines.append(f"locked until {until} where the code comes before the password")
    if user.HasField("block"):
        lines.append(f"blocked until {moment(user.block.until_ms)}: {user.block.reason}")
    if user.paused_until_ms:
        until = moment(user.paused_until_ms)
        lines.append(f"calls, text messages and app requests are paused until {until}: too many were denied or ignored")
    lines += [f"barred until `watchword user release`: {number}" for number in user.barred_phones]
    lines += phone_delay_lines(user)
    if any(each.name != user.person.group or each.source != "local" for each in user.groups):
        lines.append(f"member of {'; '.join(groups_of(user))}")
    lines += [
        f"still restricted by {name} from before a deletion, until added or removed" for name in user.former_groups
    ]
    return [*lines, *contact_lines(user.person, user.source)]


def phone_delay_document(user: administration.User) -> dict[str, Any] | None:
    if not user.HasField("phone_delay"):
        return None
    return {"phones": list(user.phone_delay.phones), "until_ms": user.phone_delay.until_ms}


def phone_delay_lines(user: administration.User) -> list[str]:
    """Say which numbers are in use while a directory's change is delayed."""
    if not user.HasField("phone_delay"):
        return []
    numbers = ", ".join(user.phone_delay.phones) or "no phone number"
    return [f"in use until {moment(user.phone_delay.until_ms)}: {numbers}"]


def confirming_words(user: administration.User) -> list[str]:
    """The command that confirms the user's present numbers."""
    from watchword.account_calls import phones_of

    return ["user", "confirm-phones", user.user_id, *(phones_of(user) or [NO_PHONES])]


def phone_delay_advice(session: Session, user: administration.User) -> list[str]:
    """The lines for a command that has left a delay in place."""
    if not user.HasField("phone_delay"):
        return []
    return [
        "the directory's change of the phone numbers is not in effect yet",
        *phone_delay_lines(user),
        "to confirm the change now:",
        f"  {session.command_line(*confirming_words(user))}",
    ]


def attempt_document(attempt: administration.Attempt) -> dict[str, Any]:
    from watchword.client import name_of
    from watchword.v1.authentication_pb2 import Decision, Reason

    return {
        "at_ms": attempt.at_ms,
        "decision": name_of(Decision, attempt.decision, "DECISION_") or None,
        "reason": name_of(Reason, attempt.reason, "REASON_") or None,
        "token_id": attempt.token_id or None,
        "client_identity": attempt.client_identity,
        "application": attempt.client.application or None,
        "address": attempt.client.address or None,
        "note": attempt.note or None,
        "count": attempt.count or 1,
    }


def attempt_row(attempt: dict[str, Any]) -> tuple[str, ...]:
    at_ms, decision, reason, *details, count = attempt.values()
    counted = f"{reason} ({count:,})" if count > 1 else reason
    return tuple(str(value or "") for value in (moment(at_ms), decision, counted, *details))
