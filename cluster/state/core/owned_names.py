"""The IDs of the users that a program owns: `alice` of the application `shop` is `APP:shop:alice`.

All other user IDs are case-folded, and no character folds to an ASCII capital. So no gateway, directory or import can
produce such an ID. The name after the prefix is the program's own, and is neither folded nor split at a domain.
"""

from typing import Final

PREFIX: Final = "APP:"
FIRST_KEY: Final = PREFIX.encode()
KEY_AFTER: Final = b"APP;"  # in a sorted table, all owned users lie between these two
NAME_BYTES_MAX: Final = 128


def owned_id(application: str, name: str) -> str:
    return f"{PREFIX}{application}:{name}"


def is_owned(user_id: str) -> bool:
    return user_id.startswith(PREFIX)


def is_owned_key(key: bytes) -> bool:
    return key.startswith(FIRST_KEY)


def application_of(user_id: str) -> str:
    """The application that owns the user; empty for a user of the site."""
    return user_id.split(":", 2)[1] if is_owned(user_id) else ""


def name_of(user_id: str) -> str:
    """The name by which its program knows an owned user."""
    return user_id.removeprefix(PREFIX).partition(":")[2]


def application_term(application: str) -> bytes:
    """The index term of an application's users. It is no UTF-8, so it never equals a name."""
    return b"\xfb" + application.encode()
