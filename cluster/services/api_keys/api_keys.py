"""The ApiKeys service, and the authentication of calls that carry a key."""

from collections.abc import Callable, Sequence
from hmac import compare_digest
from ipaddress import ip_address, ip_network
from typing import Any

from grpc import aio
from msgspec.structs import asdict

from cluster.services.clients.clients import ROLES, application_in
from cluster.services.core import fields
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.staff.scopes import scope_in
from cluster.state.api_keys import records
from cluster.state.api_keys.commands import AddApiKey, AddProgramApiKey, AddScopedApiKey, RevokeApiKey
from cluster.state.api_keys.records import API_KEYS, ApiKey, path_of
from cluster.state.core.names import client_prefix
from watchword import api_keys
from watchword.v1 import administration_pb2, api_keys_pb2_grpc
from watchword.v1 import api_keys_pb2 as messages

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]


class ApiKeysService(api_keys_pb2_grpc.ApiKeysServicer):
    """Implements ApiKeys, and `node_interfaces.ApiKeys` for the gate.

    It needs `wall_ms`: log time stops in an idle cluster.
    """

    def __init__(self, gateway: StateGateway, wall_ms: Callable[[], int]) -> None:
        self._gateway = gateway
        self._wall_ms = wall_ms

    async def AddApiKey(self, request: messages.AddApiKeyRequest, context: Context) -> messages.AddApiKeyResponse:
        command = AddApiKey(
            _name(request.name),
            fields.check_length("digest", request.digest, records.DIGEST_BYTES),
            tuple(sorted({ROLES[each] for each in _roles(request.roles)})),
            _networks(request.networks),
            fields.check_range("lifetime_ms", request.lifetime_ms, records.LIFETIME_MS_MIN, records.LIFETIME_MS_MAX),
        )
        if application := application_in(request, command.roles):
            command = AddProgramApiKey(**asdict(command), application=application)
        elif request.scope:
            command = AddScopedApiKey(
                **asdict(command), scope=scope_in(self._gateway.state, request.scope, command.roles)
            )
        await self._gateway.propose_or_raise(command, request.request_id, context)
        key = self._gateway.state.read(API_KEYS, command.name.encode())
        assert key is not None, "names are never removed"
        return messages.AddApiKeyResponse(key=_message(command.name, key))

    async def ListApiKeys(self, _: messages.ListApiKeysRequest, context: Context) -> messages.ListApiKeysResponse:
        state = await self._gateway.read_latest_state(context)
        found = ((name.decode(), state.read(API_KEYS, name)) for name in state.keys(API_KEYS))
        return messages.ListApiKeysResponse(keys=[_message(name, key) for name, key in found if key])

    async def RevokeApiKey(
        self, request: messages.RevokeApiKeyRequest, context: Context
    ) -> messages.RevokeApiKeyResponse:
        await self._gateway.propose_or_raise(RevokeApiKey(_name(request.name)), request.request_id, context)
        return messages.RevokeApiKeyResponse()

    def identity_of(self, key: str, address: str) -> str:
        """Return the identity of a key that is used from this IP address. Raises CallError."""
        state = self._gateway.state
        name = api_keys.name_in(key)
        found = state.read(API_KEYS, name.encode())
        if found is None or not compare_digest(found.digest, api_keys.digest_of(key)):
            raise CallError(ErrorKind.API_KEY_UNKNOWN)
        if found.revoked_ms:
            raise CallError(ErrorKind.API_KEY_REVOKED, name)
        if not found.is_valid(max(self._wall_ms(), state.position.stamp_ms)):
            raise CallError(ErrorKind.API_KEY_EXPIRED, name)
        if found.networks and not _is_in(address, found.networks):
            raise CallError(ErrorKind.OTHER_NETWORK, name)
        return client_prefix(state.identity.cluster_id) + path_of(name, found)

    async def catch_up(self, context: Context) -> None:
        await self._gateway.wait_until_current(context)


def _is_in(address: str, networks: Sequence[str]) -> bool:
    try:
        return any(ip_address(address) in ip_network(each) for each in networks)
    except ValueError:
        return False


def _name(name: str) -> str:
    if not records.KEY_NAME.fullmatch(name):
        raise invalid(
            "name", "must be 1 to 64 lowercase letters, digits or any of . _ -, the first a letter or a digit"
        )
    return name


def _roles(roles: Sequence[administration_pb2.Role.ValueType]) -> Sequence[administration_pb2.Role.ValueType]:
    if not roles or any(ROLES.get(each) not in records.KEY_ROLES for each in roles):
        raise invalid("roles", f"must be one or more of {', '.join(sorted(records.KEY_ROLES))}")
    return roles


def _networks(texts: Sequence[str]) -> tuple[str, ...]:
    if len(texts) > records.NETWORKS_MAX:
        raise invalid("networks", f"must be at most {records.NETWORKS_MAX}")
    try:
        return tuple(sorted({str(ip_network(each)) for each in texts}))
    except ValueError:
        raise invalid("networks", "must be IP addresses or networks, such as 192.0.2.1 or 192.0.2.0/24") from None


def _message(name: str, key: ApiKey) -> messages.ApiKey:
    return messages.ApiKey(
        name=name,
        client=path_of(name, key),
        roles=[administration_pb2.Role.Value(f"ROLE_{role.name}") for role in key.roles],
        scope=key.scope,
        application=key.application,
        networks=key.networks,
        created_ms=key.created_ms,
        created_by=key.created_by,
        expires_ms=key.expires_ms,
        revoked_ms=key.revoked_ms,
        revoked_by=key.revoked_by,
    )
