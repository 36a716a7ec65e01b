"""The states of a password change. first_factor.proto describes them, and has the same numbers."""

from enum import IntEnum
from typing import Final

CHANGE_ID_BYTES: Final = 16


class PasswordChange(IntEnum):
    UNSPECIFIED = 0
    NOT_ALLOWED = 1
    SEND = 2
    PENDING = 3
    NO_TRIES_LEFT = 4
    ACCEPTED = 5
    CHANGED = 6
    WRONG_PASSWORD = 7
    AGAINST_POLICY = 8
    REFUSED = 9
    NOT_SENT = 10
    UNKNOWN = 11
