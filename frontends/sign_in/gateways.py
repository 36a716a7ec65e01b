"""What a RADIUS gateway adds to a dialog: the password or its absence, forwarding, and the operator's exceptions.

Every acceptance needs a decision of the cluster on this request. There are three exceptions, which an operator has to
configure (`on_unavailable`, `require_user_match`, `require_token`), and all need a correct password. The last two apply
only where no access rule matches.

`on_unavailable = "accept"` applies only if the cluster has lost its quorum or can't be reached. A call that timed out
doesn't prove that: it may have waited behind other requests, and anonymous requests to public pages can cause such a
load. So the nodes are asked for their status before a user is accepted, and their silence counts only if this server
was listening, and no other call was answered meanwhile.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import Enum, auto
from math import inf
from typing import Final, NamedTuple

from structlog.typing import FilteringBoundLogger

from frontends.errors import AmbiguousDomain, AmbiguousName, CallEnded, ClusterOverloaded, NoDecision
from frontends.names import Domains
from frontends.password.access import LdapAccess
from frontends.password.directories import Directories
from frontends.password.options import LdapOptions
from frontends.password.own_accounts import OWN_ACCOUNT, OwnAccounts
from frontends.password.results import RefusedPassword, RightPassword
from frontends.pins import may_be_passcode, without_separators
from frontends.sign_in.accounts import AccountNames, PasswordCheck
from frontends.sign_in.admission import FrontEndAdmission
from frontends.sign_in.cluster import WatchwordCluster
from frontends.sign_in.dialog import PhoneOffer, SignInDialog
from frontends.sign_in.sign_in import Proved, Purpose, SharedSignIns, SignIn, StepOutcome
from frontends.sign_in.steps import Accept, BeginByPhone, VerifyFactor
from watchword import errors
from watchword.access import Requirement
from watchword.gateway_exemptions import NO_EXEMPTIONS, EnrollmentStatus, GatewayExemptions
from watchword.methods import BY_PHONE, OATH_TOKEN, TEXT
from watchword.ms_chap_calls import MsChapVerification

STATUS_S_MAX: Final = 2.0
TICK_S: Final = 0.1  # a server that misses half of its ticks is too busy to tell whether the nodes are silent
OUTAGE_S: Final = 30.0  # how long a confirmed outage is assumed to last, for admission only
UPSTREAM_S: Final = 0.5  # an upstream server that takes longer may be calling the user
BY_EXCEPTION: Final = Accept(Requirement())
# The logged reason for accepting a user with the password alone, by enrollment status.
EXEMPT: Final = {EnrollmentStatus.UNKNOWN: "unknown_user", EnrollmentStatus.NEVER_HAD_A_TOKEN: "no_token_yet"}


class CheckedBy(Enum):
    """Who has accepted a password."""

    DIRECTORY = auto()
    UPSTREAM = auto()
    GATEWAY = auto()  # Watchword has not seen the password


class ForwardedUser(NamedTuple):
    """A user whom a rule forwards: the name in the cluster, whichever one was typed, and the cluster's answer."""

    user_id: str
    result: Requirement


class Gateway(NamedTuple):
    """A gateway's options, as they apply to one request. `takes_codes`: a code may come with the password."""

    timeout_s: float
    takes_codes: bool
    fails_open: bool
    exemptions: GatewayExemptions
    user_address: str

    @property
    def is_exempt_network(self) -> bool:
        return self.exemptions.covers(self.user_address)


def status_s(timeout_s: float, *, fails_open: bool) -> float:
    """The part of a request's time that is reserved for asking the nodes for their status."""
    return min(STATUS_S_MAX, timeout_s / 5) if fails_open else 0.0


class Outage:
    """What a server knows of the cluster's health, for `on_unavailable = "accept"`."""

    def __init__(self) -> None:
        self._answered_at = self._confirmed_at = -inf

    def note_answer(self) -> None:
        self._answered_at = asyncio.get_running_loop().time()

    @property
    def is_likely(self) -> bool:
        return self._confirmed_at > max(self._answered_at, asyncio.get_running_loop().time() - OUTAGE_S)

    async def confirm(self, cluster: WatchwordCluster, timeout_s: float) -> bool:
        """Whether the cluster is down, as opposed to busy. No earlier result counts."""
        now = asyncio.get_running_loop().time
        began = now()
        ticks = 0
        asking = asyncio.create_task(cluster.is_down(timeout_s))
        try:
            while not asking.done():
                await asyncio.wait([asking], timeout=TICK_S)
                ticks += 1
        finally:
            asking.cancel()
        was_listening = now() - began < 2 * TICK_S * (ticks + 1)
        if is_down := asking.result() and was_listening and self._answered_at < began:
            self._confirmed_at = now()
        return is_down


class Gateways(SharedSignIns):
    """What the sign-ins of a RADIUS server share."""

    cluster: WatchwordCluster

    def __init__(
        self,
        cluster: WatchwordCluster,
        accounts: AccountNames,
        directory: PasswordCheck,
        log: FilteringBoundLogger | None = None,
        admission: FrontEndAdmission | None = None,
    ) -> None:
        super().__init__(cluster, log, admission)
        self._outage = Outage()
        self.domains = accounts.domains
        self._accounts = accounts
        self._directory = directory

    @classmethod
    def from_options(
        cls,
        cluster: WatchwordCluster,
        domains: Domains,
        tables: Sequence[LdapOptions],
        accesses: Sequence[LdapAccess],
        log: FilteringBoundLogger | None,
        bind_names: Sequence[str] = (),
    ) -> Gateways:
        """A directory with a service account also looks up the users whose passwords it doesn't check.

        `bind_names` are Watchword's own accounts in further directories.
        """

        async def is_user(name: str) -> bool:
            return await cluster.is_user_active(name)

        own = OwnAccounts(bind_names, is_user)
        directories = Directories(tables, accesses, log, own)
        # With several directories, `[domains]` must not turn a name from one of them into that of another one's user.
        looks_up = len(tables) > 1 or any(each.bind_name for each in tables)
        return cls(
            cluster,
            AccountNames(domains, directories if looks_up else None, own),
            directories,
            log,
            FrontEndAdmission(log, tables),
        )

    def dialog(self, sign_in: SignIn, gateway: Gateway, phones: PhoneOffer, *, change_pin: bool) -> GatewayDialog:
        return GatewayDialog(
            sign_in,
            phones,
            change_pin,
            cluster=self.cluster,
            accounts=self._accounts,
            directory=self._directory,
            outage=self._outage,
            gateway=gateway,
        )


@dataclass(repr=False, kw_only=True)
class GatewayDialog(SignInDialog):
    """A dialog whose turn has a deadline. `has_time`: a timeout can't be blamed on a slow password check."""

    cluster: WatchwordCluster
    accounts: AccountNames
    directory: PasswordCheck
    outage: Outage
    gateway: Gateway
    has_time: bool = True

    def after_expired_password(self) -> GatewayDialog:
        """The dialog without any exemption. A PIN that is due waits for the next sign-in."""
        gateway = self.gateway._replace(fails_open=False, exemptions=NO_EXEMPTIONS)
        return replace(self, sign_in=self.sign_in.without_exemptions(), gateway=gateway, change_pin=False)

    async def ask_directory(self, typed: str, password: str) -> RightPassword | RefusedPassword:
        """Check a password at the directory. `typed` is the name as the user gave it."""
        found = await self.sign_in.from_directory(self.directory.check(self.sign_in.user, password, typed))
        if isinstance(found, RefusedPassword):
            self.sign_in.refuse(found.because, found.account)
        return found

    async def refuse_own_account(self, typed: str) -> str:
        """Call this before `ask_upstream`. Returns the reason if the password must not be sent, or an empty string."""
        is_barred = await self.sign_in.from_directory(self.accounts.is_only_own(typed))
        return self.sign_in.refuse(OWN_ACCOUNT).because if is_barred else ""

    async def ask_upstream[T](self, exchange: Callable[[], Awaitable[T]], *, is_forwarded: bool = False) -> T:
        """Have another RADIUS server check the user. The protocol's `exchange` may return a RefusedPassword."""
        try:
            with self.sign_in.shared.admission.stepping_aside(UPSTREAM_S):
                found = await self.sign_in.await_before_deadline(exchange())
        except NoDecision:
            self.sign_in.refuse("no_previous_server" if is_forwarded else "no_upstream_server")
            raise
        if isinstance(found, RefusedPassword):
            self.sign_in.refuse("refused_by_previous_server" if is_forwarded else found.because)
        return found

    async def resolve(self, typed: str) -> None:
        """Take the user's name in the cluster, if a directory knows it. This is for sign-ins without a password."""
        found = await self.sign_in.from_directory(self.accounts.look_up(typed))
        self.sign_in = self.sign_in.with_user(found.name)
        if found.directory_id:
            origin = self.sign_in.origin("resolve")
            call = self.cluster.assess(self.sign_in.user, directory_id=found.directory_id, **origin)
            self.sign_in = self.sign_in.with_user((await self.sign_in.await_before_deadline(call)).user_id)

    async def without_password(self, passcode: str, chosen: BeginByPhone | None) -> StepOutcome:
        """Begin with a passcode, a PIN alone, or a PIN and a method. The cluster checks the PIN before it calls."""
        step = chosen or BeginByPhone("", "" if may_be_passcode(passcode) else passcode)
        if self.phones is not PhoneOffer.NONE and (pin := without_separators(step.pin)).isdigit():
            with suppress(errors.FailedPrecondition):  # the text may still be a passcode
                outcome = await self.sign_in.submit_step(BeginByPhone(step.method, pin))
                if step.method or outcome.challenge.method != OATH_TOKEN:
                    return outcome
        return await self.second_factor(passcode, "")

    async def verify_ms_chap(self, challenge: bytes, nt_response: bytes) -> MsChapVerification | None:
        """Have the cluster verify a code that is hidden in an MS-CHAPv2 response. None: a PIN is needed too."""
        call = self.cluster.verify_ms_chap(self.sign_in.user, challenge, nt_response, **self.sign_in.origin("verify"))
        try:
            return await self.sign_in.await_before_deadline(call)
        except errors.FailedPrecondition as error:
            if error.reason != "PIN_REQUIRED":
                raise
            self.sign_in.refuse("pin_needs_pap")
            return None

    async def find_forwarded_user(self, name: str, purpose: Purpose, *, unknown_names: bool) -> ForwardedUser | None:
        """The user whom the previous server may accept, if a rule forwards this name there."""
        sign_in = replace(self.sign_in, proved=Proved.NOTHING)
        if self.gateway.fails_open:  # time must be left for the password check
            sign_in = sign_in.until(asyncio.get_running_loop().time() + self.gateway.timeout_s / 4)
        try:
            found = await sign_in.await_before_deadline(self.accounts.look_up(name)) if name else RightPassword()
            user = found.name or self.accounts.domains.full_name(name)
            call = self.cluster.assess(
                user,
                other_names=self.accounts.spellings(name, found.name, *found.others),
                directory_id=found.directory_id,
                can_forward=True,
                in_directory=bool(found.name),
                forward_unknown=unknown_names,
                **sign_in.origin(purpose),
            )
            required = await sign_in.await_before_deadline(call)
        except AmbiguousDomain, AmbiguousName, errors.InvalidArgument:
            return None
        except NoDecision:
            if not self.gateway.fails_open:
                raise
            return None
        return ForwardedUser(required.user_id or user, required) if required.kind == "FORWARD" else None

    async def after_password(
        self, typed: str, checked: RightPassword, by: CheckedBy, obstacle: str
    ) -> StepOutcome | None:
        """Return the outcome if no second factor follows.

        `obstacle` says why the protocol could not deliver an acceptance. It ends the sign-in before a code is wasted.
        """
        identifying = self.accounts.identify(typed, checked, by_directory=by is CheckedBy.DIRECTORY)
        account = await self.sign_in.from_directory(identifying)
        if obstacle:
            return self.sign_in.refuse(obstacle, account)
        if self.gateway.fails_open and self.outage.is_likely:  # the calls will only wait for their timeouts
            self.sign_in.shared.admission.step_aside()
        self.has_time = self._left_s() >= self.gateway.timeout_s / 4
        self.sign_in = self.sign_in.with_user(account.name)
        self.sign_in.shared.admission.note_user(account.name)
        because = await self._exception(account, account.name) if by is not CheckedBy.GATEWAY else ""
        required = await self._assess_requirement(account, by, is_excepted=bool(because))
        if required is None:  # exemptions are looked up by name, which may belong to another account
            return self.apply(Requirement(disputed=bool(account.directory_id)))
        if because and required.user_id:
            because = await self._exception(account, required.user_id)
        if because and required.kind != "DENY" and not required.rule and not required.ambiguous:
            return StepOutcome(BY_EXCEPTION, because)
        return self.apply(required)

    async def without_decision(self, why: NoDecision) -> StepOutcome:
        """Accept a user with a correct password if `on_unavailable` says so. Otherwise raise the error again."""
        if not (self.gateway.fails_open and self.has_time) or isinstance(why, CallEnded | ClusterOverloaded):
            raise why
        if not await self.outage.confirm(self.cluster, status_s(self.gateway.timeout_s, fails_open=True)):
            raise why
        return StepOutcome(BY_EXCEPTION, "unavailable")

    def _left_s(self) -> float:
        assert self.sign_in.turn.deadline is not None
        return self.sign_in.turn.deadline - asyncio.get_running_loop().time()

    async def _assess_requirement(
        self, account: RightPassword, by: CheckedBy, *, is_excepted: bool
    ) -> Requirement | None:
        """None if the cluster doesn't answer in half the time. It enforces the rules with the second factor, too.

        After a directory's check this is the first call. A server that is cut off then leaves the user to another one.
        """
        is_needed = (is_excepted or by is CheckedBy.DIRECTORY) and not self.gateway.fails_open
        asking = self.sign_in.until(asyncio.get_running_loop().time() + self._left_s() / (1 if is_needed else 2))
        try:
            required = await asking.assess(account, only_by_rule=is_excepted or self.gateway.is_exempt_network)
        except NoDecision:
            if is_needed:
                raise
            return None
        self.outage.note_answer()
        return required

    async def _exception(self, account: RightPassword, name: str) -> str:
        """Return the reason why the gateway's options need no code from this user, or an empty string.

        `name` comes from the directory or upstream server, and may be empty. The typed name never grants an exception:
        directories accept many spellings of a name (case, accents), and the cluster knows only one, so another spelling
        would avoid the second factor. For the same reason, a code is needed if any other name of this sign-in belongs
        to a user who needs one.
        """
        exemptions = self.gateway.exemptions
        if not name or not exemptions.depends_on_status:
            return ""
        try:
            standing = await self.sign_in.await_before_deadline(self.cluster.get_enrollment_status(name))
            if not exemptions.option_for(standing):
                return ""
            for other in sorted({*self.accounts.spellings(name), *account.others} - {name}):
                found = await self.sign_in.await_before_deadline(self.cluster.get_enrollment_status(other))
                if found is not EnrollmentStatus.UNKNOWN and not exemptions.option_for(found):
                    return ""
        except NoDecision:
            if not self.gateway.fails_open:
                raise
            return ""  # the next call to the cluster fails too, and `on_unavailable` applies there
        return EXEMPT[standing]

    async def _verify(self, step: VerifyFactor) -> StepOutcome:
        try:
            outcome = await self.sign_in.submit_step(step)
        except NoDecision as why:
            return await self.without_decision(why)
        self.outage.note_answer()
        return outcome

    async def _exempt(self) -> StepOutcome | None:
        in_network = self.gateway.is_exempt_network
        remembered_s = self.gateway.exemptions.remember_call_s
        holds = self.phones is PhoneOffer.HOLD
        if not (in_network or remembered_s or holds):
            return None
        try:
            return await self.sign_in.exempt(network=in_network, remembered_s=remembered_s, bypass=holds)
        except errors.NotAllowed as error:
            if not in_network:
                raise
            if log := self.sign_in.shared.log:
                log.warning("exemption_refused", client=self.sign_in.application.key, advice=error.advice)
            return await self.sign_in.exempt(network=False, remembered_s=remembered_s, bypass=holds)

    def _startable(self) -> frozenset[str]:
        return BY_PHONE if self.gateway.takes_codes else BY_PHONE - {TEXT}
