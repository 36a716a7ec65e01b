"""What the steps of a browser's sign-in work with during one request."""

from dataclasses import dataclass, field

from starlette.requests import Request
from starlette.responses import Response

from frontends.names import Domains
from frontends.sign_in.browser import BrowserSignIn
from frontends.sign_in.passwords import PagePasswords
from frontends.sign_in.questions import SignInQuestion
from frontends.sign_in.sign_in import ProtocolTurn
from frontends.web.passkeys import PasskeyDomain
from frontends.web.site import WebSite, sign_in_address


@dataclass(frozen=True, slots=True)
class PageContext:
    """Forms post to `action`, and `purpose` keeps services' forms apart. `cookies` collects those of the response."""

    site: WebSite
    purpose: str
    action: str
    passwords: PagePasswords
    domains: Domains
    passkey_domain: PasskeyDomain
    request: Request
    cookies: Response = field(default_factory=Response)

    def now_s(self) -> int:
        return int(self.site.now_s())

    def sign_in(
        self,
        question: SignInQuestion,
        request_id: str | None = None,
        session: bytes = b"",
        offered: frozenset[str] | None = None,
    ) -> BrowserSignIn:
        turn = ProtocolTurn(lambda _: request_id, session)
        return self.site.sign_ins.make_sign_in(question, sign_in_address(self.request), turn, offered)
