"""Issues activation codes for the Watchword app, and limits lookups of the codes that users enter."""

from collections.abc import Callable
from typing import Final
from urllib.parse import quote, urlencode

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.gate import current_caller
from cluster.services.errors import CallError, ErrorKind
from cluster.state.app import app_devices
from cluster.state.app.records import ACTIVATION_MS
from cluster.state.app.store_app import serial_of
from cluster.state.apply import State
from cluster.state.settings.records import Settings
from watchword.v1 import app_pb2 as messages

STORE_APP_PATH: Final = "/store-app"  # the endpoint for privacyIDEA Authenticator
_MINUTE_MS: Final = 60_000
_GROUP: Final = 4  # characters between two hyphens


def make_generated(state: State, request_id: str, whose: str) -> bytes:
    """Return the `generated` part of the command that issues a code. `whose` is the command's user or session."""
    return app_devices.digest_of(state, _code(state, request_id, whose))


def activation_message(state: State, request_id: str, whose: str) -> messages.Activation:
    """Return the code that this request issued. Raises CallError if it has since been replaced."""
    code = _code(state, request_id, whose)
    digest = app_devices.digest_of(state, code)
    found = app_devices.find(state, digest, state.position.stamp_ms)
    if found is None:
        raise CallError(ErrorKind.CODES_REPLACED)
    return messages.Activation(
        code="-".join(code[at : at + _GROUP] for at in range(0, len(code), _GROUP)),
        uri=f"{state.settings.app_address}/#{code}",
        until_ms=found[1].until_ms,
        store_app_uri=_store_app_uri(state.settings, code, serial_of(digest), found[1].user_id),
    )


def _store_app_uri(settings: Settings, code: str, serial: str, user_id: str) -> str:
    """Return the URI in the QR code for privacyIDEA Authenticator."""
    parameters = {
        "url": f"{settings.app_address}{STORE_APP_PATH}",
        "ttl": ACTIVATION_MS // _MINUTE_MS,
        "issuer": settings.issuer,
        "enrollment_credential": code,
        "v": "1",
        "serial": serial,
        "sslverify": "1",
        "poll_only": "True",  # no Google push messages: only the app's vendor has the key for them
        "app_force_unlock": "any",  # require a fingerprint, face or PIN for each approval
    }
    return f"otpauth://pipush/{quote(user_id, safe='')}?{urlencode(parameters, quote_via=quote)}"


def _code(state: State, request_id: str, whose: str) -> str:
    return app_devices.code_of(state, current_caller().identity, fields.request_id(request_id), whose)


class Searches:
    """Limits how often per minute this node does a fresh read to look up an activation code that it does not know.

    Each fresh read costs a log entry, and anyone can enter wrong codes. Above the limit, the node uses its local state,
    which lacks only codes that another node has just issued. Wrong codes therefore can't prevent users from activating
    a phone. Guessing needs no limit: see `app_devices.code_of`.
    """

    def __init__(self, wall_ms: Callable[[], int]) -> None:
        self._wall_ms = wall_ms
        self._minute = self._number = 0

    def may_begin(self) -> bool:
        minute = self._wall_ms() // _MINUTE_MS
        if minute != self._minute:
            self._minute = minute
            self._number = 0
        self._number += 1
        return self._number <= limits.ACTIVATION_SEARCHES_MAX
