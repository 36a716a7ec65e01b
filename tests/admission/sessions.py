"""What a sign-in or an invitation leaves with a user, and how each is tried."""

import secrets

from tests.admission.factors import CounterToken, Factor, Passkey, access_to, find_working_token
from tests.admission.history import History
from tests.admission.profiles import PAGES, SERVICES
from tests.admission.users import INTRANET, WIKI, User
from watchword.browser_calls import SignInDescription
from watchword.errors import FailedPrecondition
from watchword.v1 import browsers_pb2, self_service_pb2
from watchword.v1.authentication_pb2 import DECISION_ACCEPT, PROOF_PASSKEY


class SetupLink(Factor):
    applications = ("portal",)
    ends_with_recovery = True

    def __init__(self, name: str, holder: User, secret: str) -> None:
        super().__init__(name, holder)
        self.link = self_service_pb2.Link(secret=secret, browser=secrets.token_bytes(16))

    def attempt(self, history: History, application: str) -> bool:
        return bool(history.site.caller(SERVICES).get_link(self.link).user_id)


class PortalSession(Factor):
    applications = ("portal",)
    ends_with_recovery = True

    def __init__(self, name: str, holder: User, secret: bytes) -> None:
        super().__init__(name, holder)
        self._secret = secret

    def attempt(self, history: History, application: str) -> bool:
        try:
            return bool(history.site.caller(SERVICES).get_self(self._secret).user_id)
        except FailedPrecondition:
            return False


class ConsoleRole(Factor):
    applications = ("console",)

    def is_private(self, history: History) -> bool:
        return all(token.is_private(history) for token in history.find(CounterToken, self.holder))

    def attempt(self, history: History, application: str) -> bool | None:
        if not (token := find_working_token(history, self.holder)) or not token.attempt(history, INTRANET):
            return None
        answer = history.site.caller(SERVICES).sign_in_staff(self.holder.name, passcode=token.counter.press())
        return answer.decision == DECISION_ACCEPT and not answer.no_role and not answer.not_approved


class RememberedBrowser(Factor):
    applications = (INTRANET,)
    ends_with_recovery = True

    def __init__(self, name: str, holder: User) -> None:
        super().__init__(name, holder)
        self.label, self.secret = name, secrets.token_bytes(32)

    @property
    def sign_in(self) -> SignInDescription:
        return SignInDescription(self.holder.name, access_to(INTRANET), "")

    def attempt(self, history: History, application: str) -> bool:
        return history.site.caller().use_browser(self.sign_in, self.secret, ["CODE", "PASSKEY"]) is not None


class WebSession(Factor):
    """A session of single sign-on."""

    applications = (WIKI,)
    ends_with_recovery = True

    def __init__(self, name: str, holder: User) -> None:
        super().__init__(name, holder)
        self._secret = secrets.token_bytes(32)

    @property
    def _sign_in(self) -> SignInDescription:
        return SignInDescription(self.holder.name, access_to(WIKI), "")

    def open(self, history: History, passkey: Passkey) -> None:
        pages = history.site.caller(PAGES)
        pages.verify(self.holder.name, passkey=passkey.sign(pages), access=access_to(WIKI))
        proved = browsers_pb2.FinishSignInRequest(
            method=PROOF_PASSKEY,
            sign_in_id=secrets.token_bytes(8),
            first=browsers_pb2.FIRST_PROOF_PASSKEY,
            permanent_id=pages.get_permanent_id(self.holder.name),
            passkey_id=passkey.token_id,
            single_sign_on=browsers_pb2.SingleSignOn(new_secret=self._secret, lifetime_seconds=3600),
        )
        finished = pages.finish_sign_in(self._sign_in, proved)
        assert finished.session_index, finished

    def end(self, history: History) -> None:
        history.site.caller(PAGES).end_web_session(self._sign_in, self._secret, browsers_pb2.END_CAUSE_SIGNED_OUT)

    def attempt(self, history: History, application: str) -> bool:
        asked = browsers_pb2.UseWebSessionRequest(secret=self._secret)
        return history.site.caller(PAGES).use_web_session(self._sign_in, asked).is_open


class BoundAccount(Factor):
    """An account at an identity provider, which has the holder's name."""

    applications = ("",)

    def __init__(self, account: str, holder: User) -> None:
        super().__init__(f"account {account}", holder)
        self.account = account

    def attempt(self, history: History, application: str) -> bool:
        return history.site.caller().find_account(self.account, self.holder.name).user_id == self.holder.name
