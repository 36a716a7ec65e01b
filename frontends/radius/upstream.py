"""Checks passwords at upstream RADIUS servers, and copies the attributes of their responses."""

import secrets
from functools import partial

from pyrad.packet import AuthPacket, PacketError
from structlog.typing import FilteringBoundLogger

from connectors.trial import is_trial
from frontends.addresses import Address
from frontends.names import spelt
from frontends.radius import packets
from frontends.radius.attribute_encryption import decrypt_attributes
from frontends.radius.configuration import UpstreamServers
from frontends.radius.first_factor import Authenticated, Refused, UpstreamChallenge
from frontends.radius.ms_chap import MICROSOFT
from frontends.radius.options import UpstreamOptions
from frontends.radius.packets import Attribute, Code, Hop, Request, Type
from frontends.radius.typed import Typed
from frontends.radius.upstream_servers import ServerGroup, exchange

# Attributes that are valid between two machines only. Each server sets its own.
OF_ONE_HOP = frozenset({Type.USER_PASSWORD, Type.STATE, Type.PROXY_STATE, Type.MESSAGE_AUTHENTICATOR})
# Not copied from an Access-Accept. The last two are messages, which would come too late after a challenge.
NOT_IN_ACCEPT = OF_ONE_HOP | {Type.REPLY_MESSAGE, Type.EAP_MESSAGE}
NOT_IN_CHALLENGE = OF_ONE_HOP - {Type.STATE}
PASSWORD_CHANGES = frozenset({3, 4, 5, 6, 27})  # the attributes of RFC 2548 that carry a new password


def is_reply_to(asked: AuthPacket, data: bytes, *, needs_signature: bool) -> bool:
    """Whether the packet is an authentic reply. `needs_signature`: it must have a Message-Authenticator."""
    try:
        return bool(asked.VerifyReply(asked.CreateReply(packet=data), data, enforce_ma=needs_signature))
    except PacketError:
        return False


def _may_change_password(request: Request) -> bool:
    """A trial passes on only single password checks, since it can't tell what a longer dialog, such as EAP, does."""
    of_microsoft = {kind for kind, _ in packets.vendor_attributes(request.attributes, MICROSOFT)}
    return request.value(Type.EAP_MESSAGE) is not None or not of_microsoft.isdisjoint(PASSWORD_CHANGES)


class Upstream:
    """Upstream servers that know the same passwords."""

    as_it_is = False  # whether messages and rejections are passed on, too

    def __init__(
        self, options: UpstreamOptions, upstream: UpstreamServers, log: FilteringBoundLogger | None = None
    ) -> None:
        self._options = options
        self._servers = ServerGroup(upstream.servers, "radius", log)
        self._secret = upstream.secret
        self._only = upstream.only
        self._encryptions = upstream.encryptions

    async def check(
        self,
        user: str,
        password: Typed,
        request: Request,
        challenge: UpstreamChallenge | None = None,
        until: float | None = None,
    ) -> Authenticated | UpstreamChallenge | Refused:
        """See `FirstFactor`. The user's name is the User-Name of the Access-Accept, which few servers send.

        The response to a challenge goes to the server that sent the challenge: the others may not know its State.
        With `until`, one server is asked, which has until then to reach the user.
        """
        if is_trial() and (challenge is not None or _may_change_password(request)):
            return Refused("not_in_trial")
        state, only = (challenge.attributes, challenge.server) if challenge else ((), "")
        question = partial(self._ask, request, password.raw, state, until)
        asking = self._servers.ask(question, only) if until is None else self._servers.ask_once(question, user, only)
        server, code, attributes = await asking
        if code == Code.ACCESS_CHALLENGE:
            others = tuple(each for each in attributes if each[0] not in NOT_IN_CHALLENGE)
            return UpstreamChallenge(str(server), others)
        if code != Code.ACCESS_ACCEPT:
            others = tuple(each for each in attributes if each[0] not in OF_ONE_HOP)
            return Refused(attributes=others if self.as_it_is else ())
        name = next((value for kind, value in attributes if kind == Type.USER_NAME), b"")
        return Authenticated(spelt(name), tuple(packets.select_attributes(attributes, self._is_taken_over)))

    def _is_taken_over(self, attribute: Attribute) -> bool:
        name = packets.name_of(attribute)
        return attribute[0] not in (OF_ONE_HOP if self.as_it_is else NOT_IN_ACCEPT) and (
            not self._only or name in self._only
        )

    async def _ask(
        self, request: Request, password: bytes, state: tuple[Attribute, ...], until: float | None, server: Address
    ) -> tuple[Address, int, tuple[Attribute, ...]]:
        """The server, and the code and decrypted attributes of its answer. Raises the errors of `exchange`."""
        asked = AuthPacket(id=secrets.randbelow(256), secret=self._secret, message_authenticator=True)
        asked.authenticator = secrets.token_bytes(16)
        for kind, value in (*(each for each in request.attributes if each[0] not in OF_ONE_HOP), *state):
            asked.setdefault(kind, []).append(value)
        if password or request.value(Type.USER_PASSWORD) is not None:
            asked[int(Type.USER_PASSWORD)] = [asked.PwCrypt(password)]
        if request.value(Type.CHAP_PASSWORD) is not None and request.value(Type.CHAP_CHALLENGE) is None:
            asked[int(Type.CHAP_CHALLENGE)] = [request.hop.authenticator]  # RFC 2865, section 2.2

        is_authentic = partial(is_reply_to, asked, needs_signature=self._options.require_message_authenticator)
        data = await exchange(server, asked.RequestPacket(), is_authentic, self._options.timeout_s, until)
        attributes = packets.attributes_of(data[packets.HEADER_BYTES :])
        return (
            server,
            data[0],
            tuple(decrypt_attributes(attributes, self._encryptions, Hop(self._secret, asked.authenticator))),
        )
