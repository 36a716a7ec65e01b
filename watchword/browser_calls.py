"""The client's calls for remembered browsers, and for setup links that users ask for on a sign-in page."""

from collections.abc import Iterable
from dataclasses import dataclass

from watchword.access import AccessContext
from watchword.calls import Calls
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import browsers_pb2 as browsers
from watchword.verification import describe_client, name_of, text


@dataclass(frozen=True, slots=True)
class SignInDescription:
    """Who signs in to what. The fields are the arguments of the same names in `Client.assess`."""

    user_id: str
    access: AccessContext
    application: str
    address: str = ""
    needs_factor: bool = False


@dataclass(frozen=True, slots=True)
class Remembered:
    """The sign-in after which a browser was remembered. `method` is named as in `Verification.method`."""

    method: str
    signed_in_ms: int


def _proof_of(method: str) -> authentication.Proof.ValueType:
    return authentication.Proof.Value(f"PROOF_{method}")


class BrowserCalls(Calls):
    """A part of `watchword.client.Client`. browsers.proto describes the arguments."""

    async def remember_browser(self, sign_in: SignInDescription, secret: bytes, method: str, name: str = "") -> int:
        """Remember the browser in which the user has just given a second factor. Returns its expiry, or else 0."""
        request = browsers.RememberBrowserRequest(secret=secret, method=_proof_of(method), name=text("name", name))
        self._fill_sign_in_fields(request, sign_in)
        return (await self._call(lambda stubs: stubs.challenges.RememberBrowser, request)).until_ms

    async def use_browser(
        self, sign_in: SignInDescription, secret: bytes, methods: Iterable[str], max_age_s: int | None = None
    ) -> Remembered | None:
        """Sign the user in by a remembered browser. If this returns None, ask for the second factor."""
        proofs = map(_proof_of, methods)
        request = browsers.UseBrowserRequest(secret=secret, methods=proofs, max_age_seconds=max_age_s)
        self._fill_sign_in_fields(request, sign_in)
        used = await self._call(lambda stubs: stubs.challenges.UseBrowser, request)
        if used.decision != authentication.DECISION_ACCEPT:
            return None
        return Remembered(name_of(authentication.Proof, used.method, "PROOF_"), used.signed_in_ms)

    async def recheck_sign_in(self, sign_in: SignInDescription, method: str, proved_ms: int = 0) -> int | None:
        """Return the cluster's time if an accepted second factor still stands, or None if the user must start over."""
        request = browsers.RecheckSignInRequest(method=_proof_of(method), proved_ms=proved_ms)
        self._fill_sign_in_fields(request, sign_in)
        return (await self._call(lambda stubs: stubs.challenges.RecheckSignIn, request)).checked_ms or None

    async def finish_sign_in(
        self, sign_in: SignInDescription, proved: browsers.FinishSignInRequest
    ) -> browsers.FinishSignInResponse:
        """End a sign-in on a page. `proved` has the fields that `sign_in` lacks."""
        request = browsers.FinishSignInRequest()
        request.CopyFrom(proved)
        self._fill_sign_in_fields(request, sign_in)
        return await self._call(lambda stubs: stubs.challenges.FinishSignIn, request)

    async def use_web_session(
        self, sign_in: SignInDescription, asked: browsers.UseWebSessionRequest
    ) -> browsers.UseWebSessionResponse:
        """Internal: Ask what a session of single sign-on is worth. `asked` has the fields that `sign_in` lacks."""
        asked.request_id = self._request_id(None)
        asked.user_id = text("user_id", sign_in.user_id)
        describe_client(asked.client, sign_in.application, sign_in.address, sign_in.access)
        return await self._call(lambda stubs: stubs.challenges.UseWebSession, asked)

    async def end_web_session(
        self, sign_in: SignInDescription, secret: bytes, cause: browsers.EndCause.ValueType, index: str | None = None
    ) -> bool:
        """Internal: End a session of single sign-on. Returns False if it stays open, because it has another `index`."""
        request = browsers.EndWebSessionRequest(
            request_id=self._request_id(None),
            user_id=text("user_id", sign_in.user_id),
            secret=secret,
            cause=cause,
            index=index,
        )
        describe_client(request.client, sign_in.application, sign_in.address, sign_in.access)
        return not (await self._call(lambda stubs: stubs.challenges.EndWebSession, request)).is_open

    async def request_setup_link(
        self, sign_in: SignInDescription, *, by_email: bool, request_id: str | None = None
    ) -> browsers.RequestSetupLinkResponse:
        """Get a user who has never had a factor a link to the portal, as `Client.assess` has offered."""
        request = browsers.RequestSetupLinkRequest(by_email=by_email)
        self._fill_sign_in_fields(request, sign_in, request_id)
        return await self._call(lambda stubs: stubs.challenges.RequestSetupLink, request)

    async def email_setup_link(
        self, user_id: str, *, access: AccessContext | None = None, request_id: str | None = None
    ) -> bool:
        """Have the link emailed that `assess` has offered with "EMAIL_LINK". False if the user gets none now."""
        sign_in = SignInDescription(user_id, access or AccessContext(), "")
        return (await self.request_setup_link(sign_in, by_email=True, request_id=request_id)).granted

    async def forget_browser(self, user_id: str, browser_id: str, *, request_id: str | None = None) -> None:
        """Forget one of a user's browsers, which `explain_person` lists. For the helpdesk."""
        request = browsers.ForgetBrowserRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            browser_id=text("browser_id", browser_id),
        )
        await self._call(lambda stubs: stubs.administration.ForgetBrowser, request)

    def _fill_sign_in_fields(
        self,
        request: browsers.RememberBrowserRequest
        | browsers.UseBrowserRequest
        | browsers.RecheckSignInRequest
        | browsers.FinishSignInRequest
        | browsers.RequestSetupLinkRequest,
        sign_in: SignInDescription,
        request_id: str | None = None,
    ) -> None:
        request.request_id = self._request_id(request_id)
        request.user_id = text("user_id", sign_in.user_id)
        request.needs_factor = sign_in.needs_factor
        describe_client(request.client, sign_in.application, sign_in.address, sign_in.access)
