"""Answers `Authentication.CheckOfflineKey`. `cluster.state.tokens.offline_keys` decides."""

from typing import Any

from fido2 import cbor
from fido2.cose import ES256
from fido2.webauthn import AttestedCredentialData
from grpc import aio

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.state.core.records import AccessContext
from cluster.state.rules.enforcement import place_of
from cluster.state.tokens.commands import CheckOfflineKey, OfflineKey
from cluster.state.tokens.offline_keys import DIGEST_BYTES, refill_token
from cluster.state.tokens.records import TOKENS, Token, TokenType
from watchword.v1.authentication_pb2 import CheckOfflineKeyRequest, CheckOfflineKeyResponse


async def answer_key_check(
    gateway: StateGateway,
    request: CheckOfflineKeyRequest,
    client: tuple[str, str],
    access: AccessContext,
    context: aio.ServicerContext[Any, Any],
) -> CheckOfflineKeyResponse:
    """Have the cluster decide, and build the response. `client` has the application and the address of the request."""
    bytes_max = DIGEST_BYTES + limits.USER_ID_BYTES_MAX
    if len(request.refill_token) > bytes_max:
        raise invalid("refill_token", f"must be at most {bytes_max} bytes")
    command = CheckOfflineKey(fields.token_id(request.token_id), request.refill_token, request.offered, *client)
    if not command.refill and _credential_of(gateway.state.read(TOKENS, command.token_id.encode())) is None:
        return CheckOfflineKeyResponse()  # so no event says that a key was stored
    result = await gateway.propose_or_raise(command, request.request_id, context, access=access)
    outcome = command.ANSWER.value_of(result)
    token = gateway.state.read(TOKENS, command.token_id.encode())
    credential = _credential_of(token) if outcome is OfflineKey.STORE else None
    if token is None or credential is None:
        return CheckOfflineKeyResponse(delete=outcome is OfflineKey.DELETE)
    return CheckOfflineKeyResponse(
        refill_token=refill_token(gateway.state, token.user_id, command.token_id, place_of(command, access).key),
        credential_id=credential.credential_id,
        public_key=cbor.encode(credential.public_key),
        domain=token.domain,
    )


def _credential_of(token: Token | None) -> AttestedCredentialData | None:
    """Return the credential of a passkey with ES256, the only algorithm that the credential provider can verify."""
    if token is None or token.type is not TokenType.PASSKEY:
        return None
    credential = AttestedCredentialData(token.secret)
    return credential if credential.public_key.ALGORITHM == ES256.ALGORITHM else None
