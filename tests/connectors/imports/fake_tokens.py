"""Token files, and a fake cluster to import them into."""

import io
from collections.abc import Sequence

from pskc import PSKC

from watchword.errors import FailedPrecondition, NotFound, WatchwordError
from watchword.token_calls import StoredToken
from watchword.v1.administration_pb2 import AddTokenRequest
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.settings_pb2 import Settings

SECRET = b"12345678901234567890"
BASE32 = "GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ"


def container(*, password: str = "", key: bytes | None = None, iterations: int = 1000) -> bytes:
    document = PSKC()
    document.add_key(
        id="1",
        serial="4711",
        secret=SECRET,
        algorithm="urn:ietf:params:xml:ns:keyprov:pskc:totp",
        algorithm_suite="HMAC-SHA256",
        response_length=8,
        response_encoding="DECIMAL",
        time_interval=60,
        key_userid="UID=anna,DC=example,DC=org",
    )
    if password:
        document.encryption.setup_pbkdf2(password, iterations=iterations)
    if key:
        document.encryption.setup_preshared_key(key=key)
    written = io.BytesIO()
    document.write(written)
    return written.getvalue()


class Cluster:
    """A cluster with the users anna and berta. Berta has a token already, and each user may have `most`."""

    def __init__(self, most: int = 2) -> None:
        self.tokens: dict[str, list[bytes]] = {"": [], "anna": [], "berta": [b"other"]}
        self.most = most

    async def get_status(self) -> GetStatusResponse:
        return GetStatusResponse()

    async def get_settings(self) -> Settings:
        return Settings(tokens_per_user_max=self.most)

    def _answer(self, token: AddTokenRequest) -> StoredToken | WatchwordError:
        if token.user_id not in self.tokens:
            return NotFound("no such user")
        has = self.tokens[token.user_id]
        if token.secret in has:
            return StoredToken("id", len(has))
        return FailedPrecondition("a user has no more") if len(has) == self.most else StoredToken("", len(has))

    async def check_tokens(self, tokens: Sequence[AddTokenRequest]) -> list[StoredToken | WatchwordError]:
        return [self._answer(token) for token in tokens]

    async def put_tokens(
        self, tokens: Sequence[AddTokenRequest], *, request_id: str
    ) -> list[StoredToken | WatchwordError]:
        assert request_id
        answers = []
        for token in tokens:
            answers.append(self._answer(token))
            if answers[-1] == StoredToken("", len(self.tokens.get(token.user_id, ()))):
                self.tokens[token.user_id].append(token.secret)
        return answers
