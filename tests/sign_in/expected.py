"""What a sign-in leads to, and every intended difference between the paths.

Only the sets at the top name paths. A new path that is in none of them must behave as RADIUS with prompts does.
"""

from collections import Counter
from typing import NamedTuple

from cluster.state.core import features
from cluster.state.core.commands import VERSION
from cluster.state.core.features import LINKED_PASSKEYS
from tests.support.sign_in.company import NO_PIN, PIN_MODE, PIN_REQUIRED
from tests.support.sign_in.servers import UNRELEASED
from watchword.methods import APP, BY_PHONE, CALL, CODE, PASSKEY, TEXT

# The application gets a signed proof, which the cluster decides on and records after the factor.
SIGNED = {"saml", "oidc", "oidc-app", "oidc-session", "oidc-second", "entra"}
# A passkey needs a browser, or a plug-in with origins.
WITH_PASSKEYS = SIGNED | {"portal", "console", "adfs", "windows"}
# Staff sign in only with a passkey or a token's code.
FOR_STAFF = {"console"}
# There is no prompt for the PIN that must precede an approval request or a text message.
WITHOUT_PROMPTS = {"radius-hold", "ldap"}
# A bind doesn't say where the user is.
WITHOUT_ADDRESS = {"ldap"}
# The application has checked the password, and sends a name that no directory resolves.
AFTER_PASSWORD = {"plugin", "adfs", "oidc-second", "entra", "program"}
# The application sends the name as the cluster has it.
WITH_EXACT_NAMES = {"program", "program-passcode"}
# There is no password. A PIN comes with the choice of a phone, which never rings without one.
WITHOUT_PASSWORD = {"radius-passcode", "program-passcode"}
# Not even a PIN makes a phone ring.
WITHOUT_PHONES = {"program-passcode"}
# The factor opens a session, with this event. The password follows unless a passkey or a required PIN was given.
SESSIONS = {"portal": "session_opened", "console": "console_opened"}
# Neither a PIN nor a new passkey replaces the password, and the password links that passkey to the account.
LINKS_PASSKEYS = {"saml", "oidc", "oidc-app", "oidc-session", "portal"}
# It starts at most three challenges for a user in 15 minutes.
WITH_OWN_LIMIT = {"portal"}
# Microsoft sends the user principal name, and the first sign-in binds the account to the user.
BINDS_ACCOUNTS = {"entra"}
# An application may take a bind's name for the user's identity, and users can often edit their email address.
BY_BIND = {"ldap"}
# Windows logs on the name that was typed, so the same applies.
BY_LOGON_NAME = {"windows"}
# An expired password is changed after the factor. Other paths that check the password refuse it.
CHANGES_PASSWORDS = {"radius-ask", "saml", "oidc", "oidc-app", "oidc-session", "portal"}
# Windows has it changed after the logon.
ACCEPTS_EXPIRED = {"windows"}
# The computer stores a security key for logons without a network.
STORES_OFFLINE_KEYS = {"windows"}
# Roles decide who opens it, so that a group can't lock the operators out.
WITHOUT_PERMITTED_GROUPS = {"console"}

FAILURES_MAX, DENIALS_MAX = 5, 3  # the defaults of `lockout_failures` and `reach_denials`
OUTCOMES_SINCE = 9  # the command version that records outcomes
OFFLINE_KEYS_SINCE = 10


class Row(NamedTuple):
    """`wrong` is as in `Attempt`. A wrong factor is given FAILURES_MAX times, and then the right one.

    If it is "group", the user makes no mistake, but is in none of the application's permitted groups.
    `is_expired`: the password must be changed.
    """

    path: str
    method: str
    pins: str
    version: int
    name: str = "principal"
    wrong: str = ""
    is_expired: bool = False


class Outcome(NamedTuple):
    """Of all attempts of a row. `wrong_passwords` is the directory's count."""

    is_admitted: bool
    events: Counter[str]
    emails: tuple[str, ...] = ()
    wrong_passwords: int = 0


def is_supported(row: Row) -> bool:
    return not (
        (row.method == PASSKEY and row.path not in WITH_PASSKEYS)
        or (row.path in UNRELEASED and row.version < VERSION)
        or (row.path in FOR_STAFF and row.method not in {PASSKEY, CODE})
        or (row.path in WITHOUT_PHONES and row.method in BY_PHONE)
        or (row.path in WITHOUT_PROMPTS and _needs_pin_first(row))
        or (row.path in WITHOUT_PASSWORD and row.method in BY_PHONE and row.pins == NO_PIN)
    )


def names(path: str) -> list[str]:
    """The forms of a name that work."""
    if path in BINDS_ACCOUNTS | WITH_EXACT_NAMES:
        return ["principal", "capitals"]
    further = ["distinguished"] if path in BY_BIND else [] if path in AFTER_PASSWORD | BY_LOGON_NAME else ["email"]
    return ["principal", "capitals", "logon", "netbios", *further]


def proofs(row: Row) -> set[str]:
    """What the user must give."""
    has_pin = row.method != PASSKEY if row.pins == PIN_REQUIRED else row.pins == PIN_MODE and row.method in BY_PHONE
    is_enough = _opens_session_first(row) and (has_pin or row.method == PASSKEY) and not _links(row)
    has_password = row.path not in AFTER_PASSWORD | WITHOUT_PASSWORD and not is_enough
    has_new = row.is_expired and row.path in CHANGES_PASSWORDS
    return {"factor", *["pin"] * has_pin, *["password"] * has_password, *["new password"] * has_new}


def outcome(row: Row) -> Outcome:
    match row.wrong:
        case "password":
            events = _accepted(row) * _opens_session_first(row)
            events += ["sign_in_refused WRONG_PASSWORD"] * (row.version >= OUTCOMES_SINCE)
            return Outcome(False, Counter(events), wrong_passwords=1)
        case "group" if row.path not in WITHOUT_PERMITTED_GROUPS:
            is_by_phone = row.method in BY_PHONE and row.path in WITHOUT_PASSWORD | SESSIONS.keys()
            return Outcome(False, Counter([f"{'challenge_refused' if is_by_phone else 'verify'} NOT_PERMITTED"]))
        case "pin":
            return Outcome(False, Counter(_asked_for_pin(row) + _wrong_pin(row)))
        case "factor" if row.method == PASSKEY:  # a signature can't be guessed, so failures lock nobody
            return Outcome(True, Counter(["verify WRONG"] * FAILURES_MAX + _accepted(row)))
        case "factor" if row.method in {CALL, APP} or (row.method == TEXT and row.path in WITH_OWN_LIMIT):
            return _paused(row)
        case "factor":
            return _locked(row)
    return _expired(row) if row.is_expired else Outcome(True, Counter(_accepted(row)))


def _expired(row: Row) -> Outcome:
    is_changed, is_admitted = row.path in CHANGES_PASSWORDS, row.path in CHANGES_PASSWORDS | ACCEPTS_EXPIRED
    events = ["sign_in_refused PASSWORD_EXPIRED", *["password_changed"] * is_changed]
    events += _accepted(row) * (is_admitted or _opens_session_first(row))
    return Outcome(is_admitted, Counter(events), ("UPDATED_USER",) * is_changed)


def _links(row: Row) -> bool:
    return row.path in LINKS_PASSKEYS and row.version >= LINKED_PASSKEYS


def _opens_session_first(row: Row) -> bool:
    return row.path in SESSIONS and row.method not in BY_PHONE


def _needs_pin_first(row: Row) -> bool:
    return (row.method == APP and row.pins != NO_PIN) or (row.method == TEXT and row.pins == PIN_MODE)


def _asked_for_pin(row: Row) -> list[str]:
    return ["challenge_refused PIN_MISSING"] * (_needs_pin_first(row) and row.path not in WITHOUT_PASSWORD)


def _accepted(row: Row) -> list[str]:
    events = [*_asked_for_pin(row), "challenge_begun"] * (row.method in BY_PHONE)
    events += ["challenge_ended ACCEPTED" if row.method in {CALL, APP} else "verify ACCEPTED"]
    events += ["challenge_ended CANCELLED"] * (row.method == TEXT)
    events += ["passkey_linked"] * (row.method == PASSKEY and _links(row) and row.wrong != "password")
    is_stored = row.method == PASSKEY and row.path in STORES_OFFLINE_KEYS and row.version >= OFFLINE_KEYS_SINCE
    events += ["offline_key_stored"] * is_stored
    events += ["sign_in_accepted ACCEPTED"] * (row.path in SIGNED and row.version >= OUTCOMES_SINCE)
    events += ["account_bound"] * (row.path in BINDS_ACCOUNTS)
    return events + ([SESSIONS[row.path]] if row.path in SESSIONS else [])


def _wrong_pin(row: Row) -> list[str]:
    if _needs_pin_first(row) or (row.method in BY_PHONE and row.path in WITHOUT_PASSWORD):
        return ["challenge_refused WRONG"]
    if row.method == CALL:
        return ["challenge_begun", "phone_tried", "phone_tried", "challenge_ended WRONG"]
    return ["challenge_begun"] * (row.method == TEXT) + ["verify WRONG"]


def _wrong_texts(times: int) -> list[str]:
    return ["challenge_begun", "verify WRONG"] * times + ["challenge_ended CANCELLED"] * (times - 1)


def _paused(row: Row) -> Outcome:
    is_limited = row.path in WITH_OWN_LIMIT and (row.method == TEXT or (row.method, row.pins) == (APP, NO_PIN))
    denied = ["challenge_begun", "challenge_ended DENIED"] * DENIALS_MAX
    events = _asked_for_pin(row) * (FAILURES_MAX + 1) + (_wrong_texts(DENIALS_MAX) if row.method == TEXT else denied)
    events += [f"challenge_refused {'LIMITED' if is_limited else 'PAUSED'}"] * (FAILURES_MAX + 1 - DENIALS_MAX)
    return Outcome(False, Counter(events))


def _locked(row: Row) -> Outcome:
    """Anyone can cause a lockout without a password, so only one after a password sends an email."""
    has_password = row.path not in WITHOUT_PASSWORD and not _opens_session_first(row)
    events = _wrong_texts(FAILURES_MAX) if row.method == TEXT else ["verify WRONG"] * FAILURES_MAX
    events += [*_asked_for_pin(row) * FAILURES_MAX, "user_locked"]
    events += ["challenge_refused LOCKED" if row.method == TEXT and not has_password else "verify LOCKED"]
    is_told = has_password or row.version >= features.ALL_LOCK_NOTICES
    return Outcome(False, Counter(events), ("LOCKED_OUT",) * is_told)
