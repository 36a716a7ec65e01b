"""The table of sign-in methods, with their names in the API, in files, on the command line and in tokens.

It imports no messages, so that the command line starts quickly. tests/test_methods.py compares it with the API's enums.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

# A method is identified by its name in `Verification.method`.
PASSKEY: Final = "PASSKEY"
APP: Final = "APP"
CALL: Final = "PHONE_CALL"
TEXT: Final = "TEXT_MESSAGE"
CODE: Final = "CODE"
RECOVERY_CODE: Final = "RECOVERY_CODE"
BYPASS: Final = "BYPASS"
OATH_TOKEN: Final = "OATH_TOKEN"  # noqa: S105  # the name of CODE in challenges


@dataclass(frozen=True, slots=True)
class Method:
    """A row of the table.

    - `name`: the name in files, on the command line and in the manual.
    - `amr`: the value of the `amr` claim. RFC 8176 defines none for a recovery code or a bypass.
    - `api_value`: the value in the API's enum `Method`, if this can be a user's default method.
    - `aliases`: other spellings, which are accepted wherever the name is.
    - `by_phone`: the method starts a challenge on the user's phone.
    - `is_fallback`: the method replaces a device, so anyone who has read or heard the code can use it.
    """

    name: str
    amr: str
    api_value: int | None = None
    aliases: tuple[str, ...] = ()
    by_phone: bool = False
    is_fallback: bool = False


METHODS: Final = {
    PASSKEY: Method("passkey", "fido", api_value=5),
    APP: Method("app", "pop", api_value=4, by_phone=True),  # the Watchword app proves possession of a key
    CODE: Method("code", "otp", api_value=1, aliases=("oath-token", "token")),
    CALL: Method("call", "tel", api_value=2, aliases=("phone-call",), by_phone=True),
    TEXT: Method("text", "sms", api_value=3, aliases=("text-message",), by_phone=True),
    RECOVERY_CODE: Method("recovery-code", "recovery_code", aliases=("recovery_code",), is_fallback=True),
    BYPASS: Method("bypass", "bypass", is_fallback=True),
}

ALL: Final = frozenset(METHODS)
BY_PHONE: Final = frozenset(method for method, row in METHODS.items() if row.by_phone)
FALLBACKS: Final = frozenset(method for method, row in METHODS.items() if row.is_fallback)
AMR: Final = {method: row.amr for method, row in METHODS.items()}
NAMES: Final = {method: row.name for method, row in METHODS.items()}
ALL_NAMES: Final = tuple(NAMES.values())
BY_SPELLING: Final = {spelling: method for method, row in METHODS.items() for spelling in (row.name, *row.aliases)}
API_VALUES: Final = {method: row.api_value for method, row in METHODS.items() if row.api_value is not None}
BY_API_VALUE: Final = dict(sorted((value, method) for method, value in API_VALUES.items()))


def methods_of(spellings: Iterable[str]) -> frozenset[str]:
    return frozenset(BY_SPELLING[each] for each in spellings)


def spellings_of(methods: Iterable[str]) -> tuple[str, ...]:
    wanted = frozenset(methods)
    return tuple(spelling for spelling, method in BY_SPELLING.items() if method in wanted)


def standard_name(spelling: str) -> str:
    """Return the manual's name for any spelling of a method. Other text is returned as it is."""
    return NAMES[BY_SPELLING[spelling]] if spelling in BY_SPELLING else spelling
