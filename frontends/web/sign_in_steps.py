"""The state of a sign-in in a browser: one class for each step, with only that step's data. There is no I/O here.

A `PageStep` waits for the user. It is sealed into its page with the name of its class, so any web server can continue,
and names and fields must stay readable by the next release. A sealed step proves when something was given, and permits
nothing by itself: the cluster is asked again in each step that issues a result.
"""

from typing import Any, NamedTuple, Self

from msgspec import Struct
from msgspec.structs import replace

from frontends.sign_in.questions import FirstFactorRecord, SignInQuestion, SignInResult
from frontends.sign_in.steps import Choose
from watchword.first_factor_calls import ChangeProof


class _BrowserStep(Struct, frozen=True, array_like=True, tag=True):
    question: SignInQuestion

    def __repr__(self) -> str:
        return f"{type(self).__name__}()"  # without names, passcodes and secrets


class FirstFactorStep(_BrowserStep, frozen=True):
    first: FirstFactorRecord
    shown_s: int


class AskName(FirstFactorStep, frozen=True):
    """The first page: a name with its password, or a passkey. The question has no user yet."""


class AskCodeFirst(FirstFactorStep, frozen=True):
    """A code before the password, which earns further tries."""


class AskPassword(FirstFactorStep, frozen=True):
    """A passkey or a code has identified the user. `method` is set if it counts as the second factor."""

    by_code: bool
    method: str
    proved_ms: int  # on the cluster's clock


class AskNewPassword(FirstFactorStep, frozen=True):
    """The user has given an expired password and a second factor. `attempt` is random."""

    proof: ChangeProof
    attempt: bytes


class SessionTerms(Struct, frozen=True, array_like=True):
    """What an application with single sign-on accepts. With a `max_age_s` of 0, no session counts.

    `hints` name the user whom it expects. `is_passive`: no form may be shown. `is_fresh`: it needs a new second factor.
    """

    max_age_s: int
    hints: tuple[str, ...] = ()
    is_passive: bool = False
    is_fresh: bool = False


class FindSession(_BrowserStep, frozen=True):
    """Look for the browser's session. As a page, it posts itself, like FetchCookies."""

    first: FirstFactorRecord
    terms: SessionTerms


class RulesStep(_BrowserStep, frozen=True):
    """`secret` is random. It tells visits apart, and is the cookie's value if the browser is then remembered."""

    until_s: int
    secret: bytes


class FetchCookies(RulesStep, frozen=True):
    """A page that posts itself. Unlike a post from another site, that carries SameSite=Lax cookies."""


class TellObstacle(RulesStep, frozen=True):
    """Why the sign-in can't continue now. `obstacle` is one of the names in obstacle.html."""

    obstacle: str
    locked_until_ms: int = 0


class OfferToRemember(RulesStep, frozen=True):
    """The user was accepted with `method`, at `at_s` on our clock and at `proved_ms` on the cluster's."""

    method: str
    at_s: int
    proved_ms: int
    remember_s: int


class FactorPrompt(Struct, frozen=True, array_like=True):
    """What lasts while the user tries second factors.

    - `attempt`: random for each page that is shown anew. `rejected` counts wrong codes.
    - `offered`: the methods that the user has and may use here, as far as the page may know.
    - `ways`: the methods by phone that are possible now. `view` is shown while none of them is in use.
    - `turn`: increases when a challenge ends without acceptance, so that the next one gets a new session.
    - `locked_until_ms`: the end of a lock that has left only the `offered` methods.
    """

    until_s: int
    shown_s: int
    attempt: bytes
    offered: tuple[str, ...]
    ways: tuple[str, ...]
    view: str
    remember_s: int
    turn: int = 0
    rejected: int = 0
    locked_until_ms: int = 0


class PromptStep(_BrowserStep, frozen=True):
    prompt: FactorPrompt

    def but(self, **changes: Any) -> Self:
        return replace(self, prompt=replace(self.prompt, **changes))

    def without_phone(self, **changes: Any) -> AskFactor:
        return AskFactor(self.question, replace(self.prompt, **changes))


class AskFactor(PromptStep, frozen=True):
    """The prompt's `view`: a code, a passkey, a recovery code or bypass, or the list of methods."""


class AskPhonePin(PromptStep, frozen=True):
    """The PIN that is required before `method` starts."""

    method: str


class AwaitPhone(PromptStep, frozen=True):
    """An open call, text message or approval request. The fields are those of its `Challenge`."""

    method: str
    challenge_id: str
    where: str
    number: str
    attempt: int
    reply: bool


class AskNewPin(PromptStep, frozen=True):
    """`passcode` was accepted as `method`, but its PIN must be changed."""

    passcode: str
    method: str


PageStep = (
    (AskName | AskCodeFirst | AskPassword | AskNewPassword)
    | (FindSession | FetchCookies | TellObstacle | OfferToRemember)
    | (AskFactor | AskPhonePin | AwaitPhone | AskNewPin)
)


class ShowStep(NamedTuple):
    """Show a step's page, and wait for the user. `is_chosen`: the user has just asked for its method."""

    step: FirstFactorStep | FindSession | RulesStep | PromptStep
    problem: str = ""
    status: int = 200
    notice: str = ""
    is_chosen: bool = False


class CheckRules(RulesStep, frozen=True):
    """Ask the cluster what the user must do. `notice` is for the first page of the second factor."""

    has_cookies: bool = True
    notice: str = ""


class StartFactor(_BrowserStep, frozen=True):
    """Begin with the method that was used `last`, or else with the user's default one. A phone may ring."""

    choice: Choose
    last: str
    notice: str


class FactorFailed(NamedTuple):
    """The cluster has rejected a second factor. `again` is shown unless another attempt is pointless."""

    again: ShowStep


class FactorDisowned(_BrowserStep, frozen=True):
    """The user has clicked "This wasn't me"."""


class FactorAccepted(NamedTuple):
    """The cluster has accepted a second factor. The user may have the browser remembered for `remember_s`."""

    result: SignInResult
    remember_s: int = 0


NextStep = (
    ShowStep | FindSession | CheckRules | StartFactor | FactorFailed | FactorDisowned | FactorAccepted | SignInResult
)
