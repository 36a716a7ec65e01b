"""Authorization codes. Each can be used only once, because the cluster returns its contents only once."""

import base64
import hashlib
import hmac

import msgspec
from msgspec import Struct

from frontends.oidc.user_claims import UserClaims
from frontends.sign_in.cluster import Storage
from frontends.web.forms import FormSealer
from watchword import errors

VALID_S = 60
PURPOSE = "watchword openid code 1"
PROOF_BYTES = 16


class CodeContents(Struct, frozen=True, array_like=True):
    """The completed sign-in that a code stands for. It holds nothing that the cluster does not already know.

    For a recovery code or a bypass, `method` is CODE and `fallback` says which one was used. `method` is empty if a
    rule has exempted the user. With a remembered browser or a session, `remembered_s` is the time of the original
    sign-in. `claims` has those about the user, and the `amr` of a sign-in that began with the first factor.
    `holder` is the user's permanent ID if it is known, whatever the subject is.
    """

    client: str
    redirect_uri: str
    challenge: str
    nonce: str
    acr: str
    user: str
    method: str = "CODE"
    fallback: str = ""
    permanent_id: str = ""
    remembered_s: int = 0
    claims: UserClaims = msgspec.field(default_factory=dict)
    scope: str = ""
    holder: str = ""
    generation: int = 0  # as in FinishSignInResponse

    @property
    def subject(self) -> str:
        return self.permanent_id or self.user


class Codes:
    def __init__(self, forms: FormSealer, cluster: Storage) -> None:
        self._forms = forms
        self._cluster = cluster

    async def issue(self, answered: CodeContents, request_id: str) -> str:
        """Issue a code. The same `request_id` gives the same code, so a resubmitted form yields only one."""
        # A server of the previous release may get the same form, and must send the same bytes for its request ID.
        end = None if answered.scope else CodeContents.__struct_fields__.index("scope" if answered.claims else "claims")
        contents = msgspec.msgpack.encode(msgspec.structs.astuple(answered)[:end])
        stored = await self._cluster.put_continuation(answered.user, contents, seconds=VALID_S, request_id=request_id)
        return base64.urlsafe_b64encode(stored + self._proof(stored)).decode().rstrip("=")

    async def exchange(self, code: str, client: str, redirect_uri: str, verifier: str) -> CodeContents | None:
        """Redeem a code. Returns None if it is invalid, expired, already used, or was issued for another request."""
        try:
            data = base64.b64decode(code + "=" * (-len(code) % 4), altchars=b"-_", validate=True)
        except ValueError:
            return None
        stored = data[:-PROOF_BYTES]
        proof = data[-PROOF_BYTES:]
        if not hmac.compare_digest(proof, self._proof(stored)):
            return None
        try:
            contents = await self._cluster.take_continuation(stored)
        except errors.InvalidArgument:
            return None
        if contents is None:
            return None
        answered = msgspec.msgpack.decode(contents, type=CodeContents)
        digest = base64.urlsafe_b64encode(hashlib.sha256(verifier.encode(errors="replace")).digest()).rstrip(b"=")
        fits = (answered.client, answered.redirect_uri) == (client, redirect_uri)
        # A verifier without a challenge means that the challenge was removed on its way (RFC 9700, section 4.8).
        is_proved = hmac.compare_digest(digest, answered.challenge.encode()) if answered.challenge else not verifier
        return answered if fits and is_proved else None

    def _proof(self, stored: bytes) -> bytes:
        """Compute a MAC that only a web server can produce. The stored ID alone has too little entropy."""
        return bytes.fromhex(self._forms.request_id(PURPOSE, stored.hex()))[:PROOF_BYTES]
