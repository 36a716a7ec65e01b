"""The commands that manage API keys, with the roles that may propose them."""

from cluster.state.core.commands import Command, allow
from cluster.state.core.records import Role


class AddApiKey(Command, frozen=True):
    """Adds a key by its digest. The name may be that of an expired or revoked key."""

    KIND = 400
    SINCE = 7
    ACCESS = allow(Role.OPERATOR)
    name: str
    digest: bytes
    roles: tuple[Role, ...]
    networks: tuple[str, ...]
    lifetime_ms: int


class AddScopedApiKey(AddApiKey, frozen=True):
    """Adds a helpdesk's key that can change only the members of these groups."""

    KIND = 522
    SINCE = 8
    ACCESS = allow(Role.OPERATOR)
    scope: tuple[str, ...] = ()


class AddProgramApiKey(AddApiKey, frozen=True):
    """Adds a key that belongs to an application of the kind `program`."""

    KIND = 1163
    SINCE = 10
    ACCESS = allow(Role.OPERATOR)
    application: str


class RevokeApiKey(Command, frozen=True):
    KIND = 401
    SINCE = 7
    ACCESS = allow(Role.OPERATOR)
    name: str
