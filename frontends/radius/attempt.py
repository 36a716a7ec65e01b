"""One request of a sign-in, with its fields parsed."""

import hmac
from dataclasses import dataclass, field
from hashlib import blake2b, sha256
from typing import Final

from frontends.radius.configuration import RadiusClient
from frontends.radius.packets import Request, Type
from frontends.radius.real_addresses import is_real_address
from frontends.radius.state import Expired
from frontends.radius.typed import Typed
from frontends.sign_in.gateways import Gateway
from frontends.sign_in.sign_in import (
    ProtocolTurn,
    Proved,
    Purpose,
    SharedSignIns,
    SignIn,
    SignInAddress,
    SignInApplication,
    WaitingScreen,
)
from watchword.challenge_calls import SESSION_BYTES
from watchword.methods import ALL, APP, PASSKEY

_METHODS: Final = ALL - {PASSKEY}
# A packet may lead to several calls, which need different request IDs. A release that changes the contents of a call
# must change its word here. Otherwise the cluster refuses it if a server of the previous release got the same packet.
_PURPOSES: Final[dict[Purpose, str]] = {
    "resolve": "resolve",
    "forward": "forward 2",
    "forwarded as": "forwarded as 2",
    "assess": "assess 2",
    "exempt": "exempt",
    "begin app": APP,
}


@dataclass(frozen=True, slots=True)
class RadiusAttempt:
    """A parsed request. `name` is the user name as typed, and `user` is the name in the cluster.

    `typed` is the password field, or only the password if the field also held a `code` or a `method`. `deadline` is a
    time on the event loop's clock. Networks are matched against `user_address`, and the cluster records `address`.
    """

    request: Request
    client: RadiusClient
    name: str
    user: str
    typed: Typed
    application: str
    address: str
    user_address: str
    request_id: str
    deadline: float
    code: Typed | None = field(default=None)
    method: str = ""
    expired: Expired | None = None

    def id_for(self, purpose: str) -> str:
        """The id of a further request to the cluster for the same packet."""
        return derived_id(purpose, self.request_id)

    @property
    def gateway(self) -> Gateway:
        options = self.client.options
        exemptions = self.client.exemptions
        if exemptions.remember_call_s and not is_real_address(self.address):
            exemptions = exemptions._replace(remember_call_s=0)
        return Gateway(
            options.timeout_s,
            takes_codes=options.code_in_password != "none",  # noqa: S105  # the option's value
            fails_open=options.on_unavailable == "accept",
            exemptions=exemptions,
            user_address=self.user_address,
        )

    def sign_in(self, shared: SharedSignIns, key: bytes) -> SignIn:
        """The sign-in as it stands after the password, if the client has one. Sessions are derived with `key`."""
        options = self.client.options
        screen = WaitingScreen.PROMPT if options.phones == "ask" else WaitingScreen.NOTHING
        is_trusted = options.trust_address and is_real_address(self.user_address)
        is_passcode_only = options.password == "passcode"  # noqa: S105  # the option's value
        return SignIn(
            shared,
            self.user,
            SignInApplication(options.name, self.application, _METHODS, screen, needs_factor=False),
            SignInAddress(self.address, self.user_address if is_trusted else ""),
            Proved.NO_PASSWORD_NEEDED if is_passcode_only else Proved.PASSWORD,
            ProtocolTurn(self._id_of_call, self._session(key), self.deadline),
        )

    def _id_of_call(self, purpose: Purpose) -> str:
        return self.id_for(_PURPOSES[purpose]) if purpose in _PURPOSES else self.request_id

    def _session(self, key: bytes) -> bytes:
        """Derive the session from the State that the packet answers, or else from the packet itself.

        In hold mode, it is derived from the gateway, name, password and the user's IP address, so a gateway that fails
        over with a new packet waits for the same call. Without an IP address, the new packet could come from another
        user. The cluster then ends the first call, and no phone rings for the second packet.
        """
        if (state := self.request.value(Type.STATE)) is not None:
            return blake2b(state, digest_size=SESSION_BYTES).digest()
        joins = self.client.options.phones == "hold" and is_real_address(self.address)
        whose = (self.address if joins else self.request_id).encode()
        parts = (self.client.options.name.encode(), self.name.encode(), self.typed.raw, whose)
        text = b"watchword radius session 1" + b"".join(len(part).to_bytes(4, "big") + part for part in parts)
        return hmac.digest(key, text, sha256)[:SESSION_BYTES]


def derived_id(purpose: str, request_id: str) -> str:
    return sha256(f"{purpose} {request_id}".encode()).hexdigest()
