"""States of any size: the cluster stores, encrypted, the part that does not fit into the State attribute.

The key is only in the State, so the cluster can't read that part. Passcodes and PINs always fit, and stay in the State.
An expired password is always in the cluster's part, so that recorded packets don't hold it.
"""

from dataclasses import dataclass

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from frontends.radius.configuration import RadiusClient
from frontends.radius.errors import StateTooLarge
from frontends.radius.packets import Request, Type
from frontends.radius.state import Expired, Progress, SplitProgress, StateSealer, Unusable
from frontends.radius.typed import name_of
from frontends.sealing import NONCE
from frontends.sign_in.cluster import Storage
from watchword import errors

KEY_BITS = 256
CLOCKS_S = 30  # the cluster keeps its part this much longer than the State is valid, because clocks differ


class _Large(msgspec.Struct, frozen=True, array_like=True):
    """The fields of `Progress` that may be long."""

    attributes: bytes
    user: str
    group: str


@dataclass(frozen=True, slots=True)
class _WithExpired:
    """It is encoded as a map, so a server that knows nothing of expired passwords refuses the State."""

    large: _Large
    expired: Expired


class LargeStateSealer:
    """Seals and opens States as `StateSealer` does, and raises the errors of `watchword.errors` too."""

    def __init__(self, cluster: Storage, sealer: StateSealer, valid_s: int) -> None:
        self._cluster = cluster
        self._sealer = sealer
        self._valid_s = valid_s

    async def seal(self, progress: Progress, client: str, name: str, user: str) -> bytes:
        """Seal the progress. `name` is the user name as typed, and `user` is the name in the cluster.

        Raises:
            StateTooLarge: the cluster can't store more for this user.
        """
        too_large = StateTooLarge("the State can't hold a password")
        try:
            if progress.expired is None:
                return self._sealer.seal(progress, client, name)
        except StateTooLarge as error:
            too_large = error
        key = AESGCM.generate_key(KEY_BITS)
        large = _Large(progress.attributes, progress.user, progress.group)
        stored = large if progress.expired is None else _WithExpired(large, progress.expired)
        contents = AESGCM(key).encrypt(NONCE, msgspec.msgpack.encode(stored), None)
        try:
            continuation_id = await self._cluster.put_continuation(user, contents, seconds=self._valid_s + CLOCKS_S)
        except (errors.FailedPrecondition, errors.Unexpected) as error:  # Unexpected: a node without this call
            raise StateTooLarge(f"{too_large}, and the cluster can't store the rest: {error.message}") from error
        rest = msgspec.structs.replace(progress, attributes=b"", user="", group="", expired=None)
        return self._sealer.seal(SplitProgress(rest, continuation_id, key), client, name)

    def is_valid(self, request: Request, client: RadiusClient) -> bool:
        """Whether the request has a State of this sealer, for its user and client. This needs no call."""
        if (state := request.value(Type.STATE)) is None:
            return False
        name = name_of(request.value(Type.USER_NAME) or b"", client.options.encoding)
        return not isinstance(self._sealer.open(state, client.options.name, name), Unusable)

    async def open(self, state: bytes, client: str, name: str) -> Progress | Unusable:
        opened = self._sealer.open(state, client, name)
        if not isinstance(opened, SplitProgress):
            return opened
        contents = await self._cluster.get_continuation(opened.id)
        if contents is None:
            return Unusable.NOT_IN_CLUSTER
        try:
            stored = msgspec.msgpack.decode(
                AESGCM(opened.key).decrypt(NONCE, contents, None), type=_Large | _WithExpired
            )
        except InvalidTag:
            return Unusable.NOT_IN_CLUSTER
        except msgspec.DecodeError:
            return Unusable.OTHER_RELEASE
        large, expired = (stored, None) if isinstance(stored, _Large) else (stored.large, stored.expired)
        return msgspec.structs.replace(opened.progress, expired=expired, **msgspec.structs.asdict(large))
