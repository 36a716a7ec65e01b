"""Names and icons for a user's devices, by the method that each provides."""

from typing import NamedTuple

from frontends.web.languages import said, translated
from watchword.v1 import administration_pb2 as administration


class Device(NamedTuple):
    """`name` is the user's own name for it, or its serial number, or else its `kind`. Both are translated."""

    name: str
    kind: str
    icon: str
    token: administration.Token


def may_be_hardware(token: administration.Token) -> bool:
    """Whether it is a hardware token, or has a serial number and is of unknown kind."""
    return token.hardware if token.HasField("hardware") else bool(token.serial)


def device_of(token: administration.Token) -> Device:
    """Describe a device. The Watchword app is stored as a passkey, but is a different method."""
    if token.type == administration.TOKEN_TYPE_STORE_APP:
        kind = said("Approval app")
        icon = "APP"
    elif token.HasField("app"):
        kind = said("Watchword app")
        icon = "APP"
    elif token.type == administration.TOKEN_TYPE_PASSKEY:
        kind = said("Passkey")
        icon = "PASSKEY"
    elif token.hardware:
        kind = said("Hardware token")
        icon = "TOKEN"
    elif may_be_hardware(token):
        kind = said("Hardware token or app")
        icon = "TOKEN"
    else:
        kind = said("Authenticator app")
        icon = "CODE"
    return Device(token.name or token.serial or translated(kind), translated(kind), icon, token)
