"""Builds the initial state of a new cluster, and that of a joining node."""

from collections.abc import Iterable, Mapping
from hashlib import sha256
from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.state.apply import Position, State
from cluster.state.clients.records import ISSUING_KEY, ROLES, IssuingKey, Roles
from cluster.state.core.records import REQUEST_KEY_BYTES, ClusterIdentity, RequestKey, Role
from cluster.state.core.store import IDENTITY, REQUEST_KEY, SINGLE
from cluster.state.members.records import MEMBERS, Member
from cluster.state.settings.declarations import DECLARATIONS, settings_out_of_range
from cluster.state.settings.records import SETTINGS, Settings

GENESIS_INDEX: Final = 1
GENESIS_TERM: Final = 0
UNFILLED_INDEX: Final = 0
DIGEST_BYTES: Final = 32
# The settings of a new cluster.
FIRST_SETTINGS: Final = replace(Settings(), **{name: each.initial for name, each in DECLARATIONS.items()})


def genesis(
    *,
    cluster: ClusterIdentity,
    members: Mapping[str, Member],
    roles: Mapping[str, Iterable[Role]],
    issuing_key: IssuingKey,
    digest_key: bytes,
    settings: Settings = FIRST_SETTINGS,
) -> State:
    """The state at index 1, term 0, stamped `cluster.created_ms`.

    `members` are by member id, `roles` by certificate identity (a URI). `digest_key` is REQUEST_KEY_BYTES random bytes.
    """
    assert len(digest_key) == REQUEST_KEY_BYTES, f"the digest key has {REQUEST_KEY_BYTES} bytes"
    assert settings_out_of_range(settings) is None, f"setting {settings_out_of_range(settings)} is out of range"
    encode = msgspec.msgpack.Encoder().encode
    records = [
        (IDENTITY.name, SINGLE, encode(cluster)),
        (ISSUING_KEY.name, SINGLE, encode(issuing_key)),
        (REQUEST_KEY.name, SINGLE, encode(RequestKey(digest_key))),
        (SETTINGS.name, SINGLE, encode(settings)),
        *((MEMBERS.name, member_id.encode(), encode(member)) for member_id, member in members.items()),
        *(
            (ROLES.name, identity.encode(), ROLES.encode(Roles(tuple(sorted(set(client_roles))))))
            for identity, client_roles in roles.items()
        ),
    ]
    records.sort()
    first_digest = sha256(encode(records)).digest()
    return State.load(Position(GENESIS_INDEX, GENESIS_TERM, cluster.created_ms, first_digest), records)


def build_joining_state(*, cluster: ClusterIdentity, members: Mapping[str, Member], root_certificate: bytes) -> State:
    """Return the initial state of a joining node. Its index 0 precedes every log, so a peer will send it the data.

    It has the members' addresses, but no keys, clients or users. No request is answered from it.
    """
    encode = msgspec.msgpack.Encoder().encode
    records = [
        (IDENTITY.name, SINGLE, encode(cluster)),
        (ISSUING_KEY.name, SINGLE, encode(IssuingKey(b"", b"", root_certificate))),
        (REQUEST_KEY.name, SINGLE, encode(RequestKey(bytes(REQUEST_KEY_BYTES)))),
        (SETTINGS.name, SINGLE, encode(Settings())),
        *((MEMBERS.name, member_id.encode(), encode(member)) for member_id, member in members.items()),
    ]
    return State.load(Position(UNFILLED_INDEX, 0, 0, bytes(DIGEST_BYTES)), sorted(records))
