"""The client's calls for the certificates and roles of clients."""

from collections.abc import Sequence

from watchword.calls import Calls
from watchword.v1 import administration_pb2 as administration
from watchword.verification import text


class ClientCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def add_client(
        self,
        name: str,
        roles: Sequence[administration.Role.ValueType],
        csr: bytes,
        *,
        scope: Sequence[str] = (),
        application: str = "",
        request_id: str | None = None,
    ) -> administration.AddClientResponse:
        """Issue a certificate for the key that signed `csr` (PKCS #10, PEM). A retry gets the same serial number."""
        request = administration.AddClientRequest(
            request_id=self._request_id(request_id),
            name=text("name", name),
            roles=roles,
            scope=[text("scope", group) for group in scope],
            application=text("application", application),
            csr=csr,
        )
        return await self._call(lambda stubs: stubs.administration.AddClient, request)

    async def list_clients(self, *, page_size: int = 0, page_token: str = "") -> administration.ListClientsResponse:
        """One page of clients, including revoked ones. Pass the response's `next_page_token` for the next page."""
        request = administration.ListClientsRequest(page_size=page_size, page_token=text("page_token", page_token))
        return await self._call(lambda stubs: stubs.administration.ListClients, request)

    async def revoke_client(self, name: str, *, request_id: str | None = None) -> None:
        """Revoke all certificates of a client, immediately and permanently."""
        request = administration.RevokeClientRequest(request_id=self._request_id(request_id), name=text("name", name))
        await self._call(lambda stubs: stubs.administration.RevokeClient, request)

    async def renew_client(self, csr: bytes, *, request_id: str | None = None) -> administration.RenewClientResponse:
        """Issue a new certificate for the client that makes this call."""
        request = administration.RenewClientRequest(request_id=self._request_id(request_id), csr=csr)
        return await self._call(lambda stubs: stubs.administration.RenewClient, request)
