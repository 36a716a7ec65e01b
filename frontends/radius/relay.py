"""Relays requests unchanged to the organization's own RADIUS servers, for `password = "relay"`.

RD Gateway sends no password at all, and others send MS-CHAPv2 or EAP, which only those servers can check. Their
response is held until the user has confirmed on the phone.

The phone that rings belongs to the User-Name, so the other server must check the same name. Otherwise an attacker who
knows another user's password could confirm on their own phone. EAP can hide the name in two ways: as a different inner
name, or in a tunnel.
"""

from dataclasses import replace

from frontends.radius.eap import ANSWER, GTC, MS_CHAP, RESPONSE_BYTES, message_of
from frontends.radius.first_factor import Authenticated, Refused, UpstreamChallenge
from frontends.radius.packets import VALUE_BYTES_MAX, Request, Type
from frontends.radius.typed import Typed
from frontends.radius.upstream import Upstream

# The methods that authenticate the user whom the identity names: EAP-MD5, EAP-GTC and EAP-MSCHAPv2. In others, such as
# PEAP, the name is in an encrypted tunnel or in a certificate.
BY_IDENTITY = frozenset({4, GTC, MS_CHAP})


class Relay(Upstream):
    """An `Upstream` that also handles requests without a User-Password."""

    as_it_is = True

    async def check(
        self,
        user: str,
        password: Typed,
        request: Request,
        challenge: UpstreamChallenge | None = None,
        until: float | None = None,
    ) -> Authenticated | UpstreamChallenge | Refused:
        message = message_of(request)
        if message is not None and message.kind == MS_CHAP and message.data[:1] == bytes([ANSWER]):
            name = request.value(Type.USER_NAME) or b""
            if message.data[RESPONSE_BYTES:].lower() != name.lower():
                return Refused("eap_other_name")
        found = await super().check(user, password, request, challenge, until)
        if not isinstance(found, Authenticated) or not hides_name(request):
            return found
        if not found.name:
            return Refused("eap_hides_name")
        if any(kind == Type.USER_NAME for kind, _ in found.attributes):
            return found
        # Even if the options leave this attribute out, the session must not go by the outer name.
        return replace(
            found, attributes=(*found.attributes, (int(Type.USER_NAME), found.name.encode()[:VALUE_BYTES_MAX]))
        )


def hides_name(request: Request) -> bool:
    message = message_of(request)
    return message is not None and message.kind not in BY_IDENTITY
