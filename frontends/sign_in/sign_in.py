"""One sign-in, and its calls to the cluster. Every front end takes its steps through this value."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Any, Literal, NamedTuple, assert_never

from structlog.typing import FilteringBoundLogger

from frontends.errors import BindUnanswered, NoDecision
from frontends.password.results import NO_ACCOUNT, RightPassword
from frontends.sign_in.admission import FrontEndAdmission
from frontends.sign_in.cluster import WatchwordCluster, await_until
from frontends.sign_in.refusals import Refusals
from frontends.sign_in.steps import (
    Accept,
    Ask,
    AssessUser,
    BeginByPhone,
    Choose,
    Poll,
    Reject,
    RepeatReason,
    SendNewPin,
    Step,
    Tell,
    VerifyFactor,
    next_step,
)
from watchword import browser_calls, errors
from watchword.access import AccessContext, Requirement
from watchword.challenge import Challenge
from watchword.challenge_calls import SESSION_BYTES
from watchword.client import Client
from watchword.methods import APP, OATH_TOKEN, PASSKEY
from watchword.verification import Verification

Purpose = Literal["resolve", "forward", "forwarded as", "assess", "exempt", "verify", "begin", "begin app", "pin"]


class Proved(Enum):
    """What a user has given before the second factor."""

    NOTHING = auto()  # anyone may have typed the name, so failures are counted apart, and nothing may be told
    NO_PASSWORD_NEEDED = auto()  # the passcode is the whole sign-in, so its failures count as after a password
    PASSWORD = auto()


class WaitingScreen(Enum):
    """What a front end can show while it waits for the second factor."""

    NOTHING = auto()
    PROMPT = auto()  # a line of text, such as the number to match
    PAGE = auto()  # a page in a browser, which can also use passkeys


class SignInApplication(NamedTuple):
    """Access rules know an application by its `key`, and the audit trail by its `name`.

    `methods` are those that it can offer. `needs_factor`: no rule may exempt a user from the second factor.
    """

    key: str
    name: str
    methods: frozenset[str]
    screen: WaitingScreen
    needs_factor: bool


class SignInAddress(NamedTuple):
    """Where a sign-in comes from.

    `recorded` appears in the audit trail. Access rules use `trusted`, which is empty unless it is the user's IP.
    """

    recorded: str
    trusted: str


class ProtocolTurn(NamedTuple):
    """One request of a front end's protocol, such as a packet or a form.

    - `id_for`: the request ID of a call, which makes a repeated request the same attempt. None gives a random one.
    - `session`: the cluster joins challenges that have the same session.
    - `deadline`: a time on the event loop's clock. If it is set, an unavailable cluster raises NoDecision.
    """

    id_for: Callable[[Purpose], str | None] = lambda _: None
    session: bytes = b""
    deadline: float | None = None


class StepOutcome(NamedTuple):
    """What a front end shows next. `because` is a word for its log, and `answer` is the cluster's, if it gave one."""

    step: Ask | Tell | Accept | Reject
    because: str = ""
    answer: Verification | Challenge | Requirement | None = None

    @property
    def challenge(self) -> Challenge:
        """The answer to `BeginByPhone`, or to a poll."""
        assert isinstance(self.answer, Challenge)
        return self.answer


class SharedSignIns:
    """What the sign-ins of one program share."""

    def __init__(
        self,
        cluster: Client | WatchwordCluster,
        log: FilteringBoundLogger | None,
        admission: FrontEndAdmission | None = None,
    ) -> None:
        self.cluster = cluster
        self.log = log
        self.admission = admission or FrontEndAdmission(log)
        self.refusals = Refusals(cluster, log)


@dataclass(frozen=True, slots=True, repr=False)
class SignIn:
    """Who signs in to what, from where, and after which proof. The methods raise WatchwordError or NoDecision."""

    shared: SharedSignIns
    user: str
    application: SignInApplication
    address: SignInAddress
    proved: Proved
    turn: ProtocolTurn

    @property
    def access(self) -> AccessContext:
        return AccessContext(self.application.key, self.address.trusted, self.proved is Proved.PASSWORD)

    @property
    def described(self) -> browser_calls.SignInDescription:
        """The sign-in as the client library takes it."""
        name = self.application.name
        needs_factor = self.application.needs_factor
        return browser_calls.SignInDescription(self.user, self.access, name, self.address.recorded, needs_factor)

    def origin(self, purpose: Purpose) -> dict[str, Any]:
        """The arguments that every call to the cluster has."""
        return {
            "application": self.application.name,
            "address": self.address.recorded,
            "access": self.access,
            "request_id": self.turn.id_for(purpose),
        }

    def with_user(self, user: str) -> SignIn:
        """The sign-in under the name that a directory or the cluster has given, unless that is empty."""
        return replace(self, user=user) if user and user != self.user else self

    def without_exemptions(self) -> SignIn:
        return replace(self, application=self.application._replace(needs_factor=True))

    def until(self, deadline: float) -> SignIn:
        """The sign-in with an earlier deadline."""
        return replace(self, turn=self.turn._replace(deadline=min(deadline, self.turn.deadline or deadline)))

    async def await_before_deadline[T](self, answer: Awaitable[T]) -> T:
        return await (answer if self.turn.deadline is None else await_until(self.turn.deadline, answer))

    def refuse(self, why: str, account: RightPassword = NO_ACCOUNT) -> StepOutcome:
        """End the sign-in for a reason that the cluster has not seen, and record that in the user's history."""
        self.shared.refusals.note(
            why,
            user=account.name or self.user,
            directory_id=account.directory_id,
            application=self.application.name,
            address=self.address.recorded,
        )
        return StepOutcome(Reject(), why)

    async def from_directory[T](self, answer: Awaitable[T], account: RightPassword = NO_ACCOUNT) -> T:
        """Await a directory's answer about this user. An outage is recorded in the user's history, and raised."""
        try:
            return await self.await_before_deadline(answer)
        except NoDecision as error:
            self.refuse(outage_of(error), account)
            raise

    async def assess(
        self, account: RightPassword, *, only_by_rule: bool = False, after_failure: bool = False
    ) -> Requirement:
        """Ask what the access rules require after a correct password."""
        call = self.shared.cluster.assess(
            self.user,
            other_names=account.others,
            directory_id=account.directory_id,
            needs_factor=self.application.needs_factor,
            without_passkeys=self.application.screen is not WaitingScreen.PAGE
            and PASSKEY not in self.application.methods,
            only_by_rule=only_by_rule,
            after_failure=after_failure,
            **self.origin("assess"),
        )
        return await self.await_before_deadline(call)

    def decide(self, required: Requirement) -> Accept | Tell | Choose:
        """Compare a requirement with the methods that the application can offer."""
        step = next_step(AssessUser(self.application.methods), required)
        assert isinstance(step, Accept | Tell | Choose)
        if isinstance(step, Tell) and required.kind == "SECOND_FACTOR":
            self.refuse(step.obstacle.name.lower())
        return step

    async def exempt(self, *, network: bool, remembered_s: int, bypass: bool) -> StepOutcome | None:
        """Accept the user if the cluster confirms that no second factor is needed now. See `Client.exempt`."""
        call = self.shared.cluster.exempt(
            self.user, network=network, remembered_s=remembered_s, bypass=bypass, **self.origin("exempt")
        )
        found = await self.await_before_deadline(call)
        return exemption_outcome(Accept(found)) if found.accepted else None

    async def submit_step(self, step: VerifyFactor | BeginByPhone | SendNewPin) -> StepOutcome:
        """Have the cluster decide a step."""
        match step:
            case VerifyFactor():
                return _outcome(step, await self._verify(step), "decided", "passcode_refused")
            case BeginByPhone():
                return _outcome(step, await self._begin(step, self.turn.session), "decided", "phone_not_possible")
            case SendNewPin():
                return _outcome(step, await self._change_pin(step), "pin_changed", "pin_change_refused")
            case _:
                assert_never(step)

    async def poll(self, challenge_id: str, seconds: float, attempt: int = 0) -> StepOutcome:
        """Wait for the end of a challenge, or until the call after `attempt` begins."""
        self.shared.admission.step_aside()
        challenge = await self.await_before_deadline(
            self.shared.cluster.await_(challenge_id, timeout_s=seconds, attempt=attempt)
        )
        return _outcome(Poll(), challenge, "decided", "phone_not_confirmed")

    async def cancel(self, challenge_id: str) -> None:
        """Cancel a challenge, if there is one, so that the user's next one isn't taken for a competing sign-in."""
        if challenge_id:
            await self.await_before_deadline(self.shared.cluster.cancel(challenge_id))

    async def phone_methods(self) -> tuple[str, ...]:
        """List the user's methods other than codes, the preferred one first. This starts and writes nothing."""
        return (await self._begin(BeginByPhone(OATH_TOKEN), bytes(SESSION_BYTES))).others

    async def _verify(self, step: VerifyFactor) -> Verification:
        details = self.origin("verify")
        if step.passkey:
            details["passkey"] = step.passkey
        apart = self.proved is Proved.NOTHING
        return await self.await_before_deadline(
            self.shared.cluster.verify(self.user, step.passcode, without_password=apart, **details)
        )

    async def _begin(self, step: BeginByPhone, session: bytes) -> Challenge:
        call = self.shared.cluster.begin(
            self.user,
            session,
            method=step.method,
            pin=step.pin,
            shows_number=self.application.screen is not WaitingScreen.NOTHING,
            passkeys=PASSKEY in self.application.methods,
            **self.origin("begin app" if step.method == APP else "begin"),  # one turn may try the app and a call
        )
        return await self.await_before_deadline(call)

    async def _change_pin(self, step: SendNewPin) -> Verification | RepeatReason:
        call = self.shared.cluster.change_pin(self.user, step.old_pin, step.code, step.new_pin, **self.origin("pin"))
        try:
            return await self.await_before_deadline(call)
        except errors.InvalidArgument as error:
            if error.field != "new_pin":
                raise
        except errors.FailedPrecondition as error:
            if error.reason != "PIN_USED_BEFORE":
                raise
        return RepeatReason.PIN_REFUSED


def outage_of(error: NoDecision) -> str:
    """The cause to record when a directory gives no answer."""
    return "bind_not_answered" if isinstance(error, BindUnanswered) else "no_directory"


def exemption_outcome(step: Accept) -> StepOutcome:
    """An acceptance without a second factor. The cluster gives the reason in place of a token ID."""
    return StepOutcome(step, step.result.token_id.replace("-", "_"), step.result)


def _outcome(
    taken: Step, answer: Verification | Challenge | RepeatReason, if_accepted: str, otherwise: str
) -> StepOutcome:
    step = next_step(taken, answer)
    assert isinstance(step, Ask | Accept | Reject)
    because = if_accepted if isinstance(step, Accept) else otherwise
    return StepOutcome(step, because, None if isinstance(answer, RepeatReason) else answer)
