"""The client's call for front ends that receive the code as an MS-CHAPv2 response."""

from dataclasses import dataclass

from watchword.access import AccessContext
from watchword.calls import Calls
from watchword.results import WithoutTruthValue
from watchword.v1 import authentication_pb2 as authentication
from watchword.verification import Verification, describe_client, text, verification_of


@dataclass(frozen=True, slots=True, repr=False)
class MsChapVerification(WithoutTruthValue):
    """The decision, and what the device needs after an acceptance.

    - `authenticator_response`: the 20 bytes after "S=" (RFC 2759, section 8.7).
    - `master_key`: the 16 bytes from which the keys of the connection are made (RFC 3079, section 3.4).
    """

    verification: Verification
    authenticator_response: bytes
    master_key: bytes

    @property
    def accepted(self) -> bool:
        """Grant access only if this is true."""
        return self.verification.accepted


class MsChapCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def verify_ms_chap(
        self,
        user_id: str,
        challenge: bytes,
        nt_response: bytes,
        *,
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
        request_id: str | None = None,
    ) -> MsChapVerification:
        """Check a code that was sent by MS-CHAPv2. `challenge` is the 8-byte hash of RFC 2759, section 8.2.

        Raises:
            FailedPrecondition: with reason PIN_REQUIRED if the cluster requires PINs.
        """
        request = authentication.VerifyMsChapRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            challenge=challenge,
            nt_response=nt_response,
        )
        describe_client(request.client, application, address, access)
        response = await self._call(lambda stubs: stubs.authentication.VerifyMsChap, request)
        return MsChapVerification(
            verification_of(response.decision), response.authenticator_response, response.master_key
        )
