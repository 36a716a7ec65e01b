"""The client's calls that replace the cluster's certificate authority. `watchword authority` uses them."""

from collections.abc import Mapping, Sequence

from watchword.parts import PartCalls
from watchword.v1 import authority_pb2 as authority


class AuthorityCalls(PartCalls):
    """A part of `watchword.client.Client`."""

    async def get_authority(self, *, with_holders: bool = False) -> authority.GetAuthorityResponse:
        """The latest replacement and the caller's part in it; `with_holders` adds all nodes, machines and clients."""
        request = authority.GetAuthorityRequest(with_holders=with_holders)
        response = await self._call(lambda stubs: stubs.cluster.GetAuthority, request)
        while response.next_after:
            request.after = response.next_after
            page = await self._call(lambda stubs: stubs.cluster.GetAuthority, request)
            response.holders.extend(page.holders)
            response.next_after = page.next_after
        return response

    async def step_authority(
        self,
        step: authority.AuthorityStep.ValueType,
        root: bytes,
        certificate: bytes = b"",
        key: bytes = b"",
        *,
        cleaned: Mapping[int, bytes] | None = None,
    ) -> None:
        """Begin a step of the replacement with this new root. The last step takes the issuing certificate and key.

        After a break-in, it also takes the `cleaned` file of each stored revision.
        """
        request = authority.StepAuthorityRequest(
            request_id=self._request_id(None),
            step=step,
            root_certificate=root,
            issuing_certificate=certificate,
            issuing_key=key,
            after_break_in=cleaned is not None,
        )
        for number, file in (cleaned or {}).items():
            request.revisions.add(number=number, file=await self._upload(file))
        await self._call(lambda stubs: stubs.cluster.StepAuthority, request)

    async def report_holder(self, request: authority.ReportHolderRequest) -> None:
        """Report the caller's step, and ask for new certificates."""
        request.request_id = self._request_id(None)
        await self._call(lambda stubs: stubs.cluster.ReportHolder, request)

    async def certify_holder(self, root: bytes, holder: str, chains: Sequence[bytes]) -> None:
        """Pass new certificates on to the holder that has asked for them."""
        request = authority.CertifyHolderRequest(
            request_id=self._request_id(None), root_certificate=root, holder=holder, chains=chains
        )
        await self._call(lambda stubs: stubs.cluster.CertifyHolder, request)
