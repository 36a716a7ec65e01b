"""The client's calls that manage API keys, and that forward a script's call with its key."""

import copy
from collections.abc import Sequence
from typing import Any

from google.protobuf.descriptor import MethodDescriptor
from google.protobuf.message import Message

from watchword import api_keys
from watchword.calls import PINS_S_MAX, Calls, Stubs
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import api_keys_pb2 as messages
from watchword.verification import text


class ApiKeyCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def add_api_key(
        self,
        name: str,
        roles: Sequence[administration.Role.ValueType],
        *,
        lifetime_ms: int,
        networks: Sequence[str] = (),
        scope: Sequence[str] = (),
        application: str = "",
    ) -> tuple[str, messages.ApiKey]:
        """Generate a key, and return it with its record. Only its digest is sent, so nothing can show it again."""
        key = api_keys.new_key(name)
        request = messages.AddApiKeyRequest(
            request_id=self._request_id(None),
            name=text("name", name),
            digest=api_keys.digest_of(key),
            roles=roles,
            scope=[text("scope", group) for group in scope],
            application=text("application", application),
            networks=[text("networks", each) for each in networks],
            lifetime_ms=lifetime_ms,
        )
        return key, (await self._call(lambda stubs: stubs.api_keys.AddApiKey, request)).key

    async def list_api_keys(self) -> list[messages.ApiKey]:
        """The latest key of each name, including expired and revoked ones."""
        response = await self._call(lambda stubs: stubs.api_keys.ListApiKeys, messages.ListApiKeysRequest())
        return list(response.keys)

    async def revoke_api_key(self, name: str, *, request_id: str | None = None) -> None:
        """Revoke a key, immediately and permanently."""
        request = messages.RevokeApiKeyRequest(request_id=self._request_id(request_id), name=text("name", name))
        await self._call(lambda stubs: stubs.api_keys.RevokeApiKey, request)

    async def call_with_key(self, method: MethodDescriptor, request: Message, key: str, address: str) -> Message:
        """Call one of `api_keys.METHODS` for a script at this IP address. The certificate needs the role `api`."""

        def method_of(stubs: Stubs) -> Any:
            return getattr(getattr(stubs, method.containing_service.name.lower()), method.name)

        acting_client = copy.copy(self)
        acting_client._acting_for = ((api_keys.KEY_METADATA, key), (api_keys.ADDRESS_METADATA, address))  # noqa: SLF001
        response: Message = await acting_client._call(method_of, request, attempt_s_max=PINS_S_MAX)  # noqa: SLF001
        self._first = acting_client._first  # noqa: SLF001 - the next call begins with the node that has answered
        return response
