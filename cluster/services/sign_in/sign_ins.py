"""Handles sign-ins and PIN changes. The PIN is checked here, before the request goes into the log.

If the cluster uses no PINs, the passcode goes into the log and is decided there. A passcode that is too long to be a
code may contain a PIN or a password, so only its slow hash goes into the log, to distinguish it from others. With PINs:

1. The passcode is split into a PIN and a code at each position that the user's tokens allow.
2. The PINs are hashed and compared with the PIN in this node's state.
3. The results go into the log, with the version of that PIN. A PIN itself never does.
4. If the PIN has changed by the time the command is applied, the result is STALE. That does not count as an attempt,
   and the request starts again at step 1.

A node caches verified PINs (`pin_memory`), so step 2 needs no hash for a user without failures. Right and wrong
passcodes then go into the log at once, so a client learns nothing before its guess counts, even if it fills the queue
of hashes or gives up early. A rejected passcode is hashed afterward: the answer then takes as long as any other, and
RehashFailure lets all nodes recognize a repetition. If that step fails, a wrong PIN's first repetition counts too.

The cluster recognizes the retry of an acceptance by the results of step 2 (see `retries`). After the PIN has
changed (perhaps by the very request that is retried) these results differ, and the result is REQUEST_ID_REUSED. The
request is then decided once more with the previous PIN.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum, auto
from functools import partial
from typing import Final

import msgspec

from cluster.services.challenges.phones import dialled_digits
from cluster.services.core.refusals import raise_if_refused
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.sign_in import hashing, ms_chap
from cluster.services.sign_in.hashing import HashPool, SplitFindings
from cluster.services.sign_in.pin_memory import KEY_BYTES, PinMemory
from cluster.state.apply import State
from cluster.state.core.commands import Command
from cluster.state.core.records import NO_ACCESS, AccessContext, PinFinding
from cluster.state.core.results import Code, Decision, Result
from cluster.state.owned.commands import VerifyOwned
from cluster.state.sessions.commands import (
    ConfirmByPin,
    OpenByCode,
    OpenByPin,
    OpenForPin,
    OwnPinFacts,
    PinCheck,
    SetOwnPin,
)
from cluster.state.settings.records import OathPin
from cluster.state.sign_in import one_time_codes
from cluster.state.sign_in import pins as pin_state
from cluster.state.sign_in import reads as sign_in_reads
from cluster.state.sign_in.attempts import choose_lockout_without_password
from cluster.state.sign_in.authentication import passcode_salt
from cluster.state.sign_in.commands import (
    ChangePin,
    IdentifyByCode,
    IdentifyByPin,
    LetteredGenerated,
    PinGenerated,
    PinSplit,
    RehashFailure,
    RehashPin,
    SetPin,
    TypedGenerated,
    Verify,
    VerifyHidden,
    VerifyPin,
    VerifyPinWithoutPassword,
    VerifyWithoutPassword,
)
from cluster.state.sign_in.failures import has_failures
from cluster.state.sign_in.records import MAIN_FAILURES, Pin, PinHash
from cluster.state.staff.commands import OpenConsoleByCode, OpenConsoleByPin, ProveCallerByCode, ProveCallerByPin
from cluster.state.users.reads import get_details
from factors import pin as pins
from factors import recovery
from factors.ms_chap import Exchange
from factors.otp import DIGITS, is_short_code
from factors.passcode import LETTERED, Split, normalise, splits

# Decides a request with the user's PIN record and one of its PINs (steps 1 to 3).
type Decide = Callable[[Pin | None, PinHash | None], Awaitable[Result]]

STALE_TRIES_MAX: Final = 3  # how often one request may start at step 1
# A client retries within 30 s; log time and the event loop's time may differ a little.
RETRY_MS_MAX: Final = 60_000
CODE_CHARACTERS_MAX: Final = 8
_WITH_PIN: Final = {
    Verify: VerifyPin,
    VerifyWithoutPassword: VerifyPinWithoutPassword,
    IdentifyByCode: IdentifyByPin,
    OpenByCode: OpenByPin,
    OpenConsoleByCode: OpenConsoleByPin,
    ProveCallerByCode: ProveCallerByPin,
}
_encode: Final = msgspec.msgpack.Encoder().encode


@dataclass(frozen=True, slots=True)
class RequestContext:
    """The request id, the identity of the client, the deadline in the event loop's time, and what rules match."""

    request_id: str
    client: str
    deadline: float
    access: AccessContext = NO_ACCESS


@dataclass(frozen=True, slots=True, repr=False)
class PinChange:
    """A request to change a PIN, with normalized passcodes."""

    user_id: str
    old_pin: str
    code: str
    new_pin: str
    application: str = ""
    address: str = ""


class PinOutcome(Enum):
    """The outcome of a user's own PIN change. The names match those in the contract."""

    SET = auto()
    WRONG = auto()
    NO_PIN = auto()
    TOO_SHORT = auto()
    REPEATED = auto()
    SEQUENTIAL = auto()
    PHONE = auto()
    RECENT = auto()


_FAULTS: Final = {
    pins.Fault.SHAPE: PinOutcome.NO_PIN,
    pins.Fault.TOO_SHORT: PinOutcome.TOO_SHORT,
    pins.Fault.REPEATED: PinOutcome.REPEATED,
    pins.Fault.SEQUENTIAL: PinOutcome.SEQUENTIAL,
    pins.Fault.PHONE: PinOutcome.PHONE,
    pins.Fault.RECENT: PinOutcome.RECENT,
}


class SignIns:
    """Decides sign-ins and PIN changes. Its methods raise only CallError."""

    def __init__(self, gateway: StateGateway, hashes: HashPool, random_bytes: Callable[[int], bytes]) -> None:
        self._gateway = gateway
        self._hashes = hashes
        self._random_bytes = random_bytes
        self._memory = PinMemory(random_bytes(KEY_BYTES))

    @property
    def pin_required(self) -> bool:
        return self._gateway.state.settings.oath_pin == OathPin.REQUIRED

    def needs_pin(self, command: Verify) -> bool:
        return self.pin_required and not isinstance(command, VerifyOwned)

    async def verify(self, command: Verify, origin: RequestContext) -> Result:
        """Decide a sign-in with a typed passcode, with or without a PIN as the settings require."""

        async def decide(pin: Pin | None, current: PinHash | None) -> Result:
            if not self.needs_pin(command):
                return await self._verify_without_pin(command, origin)
            pin_splits = self._split_passcode(command)
            cached = self._check_splits_in_cache(command, pin_splits, current)
            if cached is not None:
                result = await self._propose_with_findings(command, pin_splits, cached, current, origin)
                if result.decision is not Decision.ACCEPT:
                    self._memory.forget(command.user_id)
                    await self._rehash_failure(command, pin_splits, cached, current, origin)
                return result

            checked = await self._check_splits(pin_splits, current, origin)
            result = await self._propose_with_findings(command, pin_splits, checked, current, origin)
            if current is not None and result.decision is Decision.ACCEPT and any(checked.right):
                typed = pin_splits[checked.right.index(True)].pin
                if pin is not None and pin.imported:
                    await self._rehash_imported_pin(command.user_id, typed, current.salt, origin)
                else:
                    self._memory.keep(command.user_id, typed, current)
            return result

        return await repeat_while_stale(self._gateway, command.user_id, decide)

    def _split_passcode(self, command: Verify) -> Sequence[Split]:
        """Split the passcode into a PIN and a code, once for each length that the code may have."""
        if isinstance(command, VerifyWithoutPassword):
            # Anyone can make attempts without a password, so their number of hashes must not depend on the user.
            return splits(normalise(command.passcode), DIGITS)
        lengths = pin_state.code_lengths(self._gateway.state, command.user_id, command.token_id)
        return splits(normalise(command.passcode), lengths)

    async def _rehash_failure(
        self,
        command: Verify,
        pin_splits: Sequence[Split],
        cached: SplitFindings,
        current: PinHash | None,
        origin: RequestContext,
    ) -> None:
        """Hash a passcode that was rejected from the cache, and have all nodes remember the failure by that hash."""
        checked = await self._check_splits(pin_splits, current, origin)
        with suppress(CallError):
            rehash = RehashFailure(command.user_id, command.token_id, cached.whole, checked.whole)
            await self._propose(rehash, self._with_new_id(origin))

    async def _rehash_imported_pin(self, user_id: str, typed: str, salt: bytes, origin: RequestContext) -> None:
        """Replace an imported hash with a cheaper one. If that fails, the next sign-in tries again."""
        rehash_origin = self._with_new_id(origin)
        with suppress(CallError):
            new_hash = await self._run_hashes(lambda: hashing.new_hash(typed, salt), 1, rehash_origin)
            await self._propose(RehashPin(user_id), rehash_origin, PinGenerated(salt, new_hash))

    def _with_new_id(self, origin: RequestContext) -> RequestContext:
        return RequestContext(f"rehash.{self._random_bytes(pins.SALT_BYTES).hex()}", origin.client, origin.deadline)

    def _check_splits_in_cache(
        self, command: Verify, pin_splits: Sequence[Split], current: PinHash | None
    ) -> SplitFindings | None:
        """Check the PINs against the cache. Returns None if the slow hash is needed.

        A user with failures needs it, because only that shows whether a passcode repeats one of them.
        """
        state = self._gateway.state
        lockout_table = MAIN_FAILURES
        if isinstance(command, VerifyWithoutPassword):
            lockout_table = choose_lockout_without_password(state, command)
        if has_failures(state, command.user_id.encode(), lockout_table):
            return None
        return self._memory.check_splits(command.user_id, pin_splits, current)

    async def _check_splits(
        self, pin_splits: Sequence[Split], current: PinHash | None, origin: RequestContext
    ) -> SplitFindings:
        work = partial(hashing.check_splits, pin_splits, current)
        return await self._run_hashes(work, hashing.count_hashes(pin_splits), origin)

    async def _propose_with_findings(
        self,
        command: Verify,
        pin_splits: Sequence[Split],
        checked: SplitFindings,
        current: PinHash | None,
        origin: RequestContext,
    ) -> Result:
        """Propose the sign-in with the findings about its PINs, and without the PINs themselves."""
        command_type = _WITH_PIN[type(command)]
        logged_splits = loggable_splits(pin_splits, findings_of(pin_splits, checked))
        pin_command = command_type(
            command.user_id, logged_splits, command.token_id, command.application, command.address
        )
        state = self._gateway.state
        generated = PinGenerated(version_of_hash(current))
        generated = add_passcode_facts(state, generated, checked.whole, command.user_id, pin_splits[0].code)
        return await self._propose(pin_command, origin, generated)

    async def verify_code(self, command: OpenForPin, origin: RequestContext) -> Result:
        """Verify a code without a PIN, although PINs are required, for a user who has no PIN yet."""
        result = await self._verify_without_pin(command, origin)
        raise_if_refused(result)
        return result

    async def _verify_without_pin(self, command: Verify, origin: RequestContext) -> Result:
        """Decide without a PIN. A passcode that is too long to log is identified by its slow hash."""
        state = self._gateway.state
        loggable = without_pin(command)
        if loggable is command:
            return await self._propose(loggable, origin)
        salt = passcode_salt(state, command.user_id)
        whole = await self._run_hashes(lambda: hashing.new_hash(normalise(command.passcode), salt).hash, 1, origin)
        return await self._propose(loggable, origin, whole)

    async def verify_ms_chap(self, command: Verify, exchange: Exchange, origin: RequestContext) -> tuple[Result, str]:
        """Return the decision, and the text that was typed: empty if it was no code.

        Call `read_latest_state` first. `command` has a passcode that is never accepted.
        """
        if self.pin_required:
            raise CallError(ErrorKind.PIN_REQUIRED)
        codes = ms_chap.list_candidate_codes(self._gateway.state, command.user_id)
        typed = await self._run_hashes(lambda: ms_chap.typed_text(codes, exchange), 1, origin)
        command = VerifyHidden(*msgspec.structs.astuple(command))
        result = await self._propose(msgspec.structs.replace(command, passcode=typed or command.passcode), origin)
        raise_if_refused(result)
        return result, typed

    async def change_pin(self, change: PinChange, origin: RequestContext) -> Result:
        # The phone number rule is checked after the PIN and code. Checking it first would reveal the number's digits.
        self._check_rules("new_pin", change.new_pin)
        salt = self._random_bytes(pins.SALT_BYTES)

        async def decide(pin: Pin | None, current: PinHash | None) -> Result:
            if not self.pin_required:
                # Refused outside the log, which would otherwise record whether the PIN was right without counting a
                # failure.
                return Result(Code.FAILED_PRECONDITION, field="oath_pin")
            state = self._gateway.state
            history = state.settings.pin_history
            before = list_pin_history(pin)

            split = Split(change.old_pin, change.code, LETTERED)
            # Always compute all of these hashes, so that the duration does not reveal whether the old PIN was right.
            checked, recent, new_hash = await asyncio.gather(
                self._check_splits([split], current, origin),
                self._is_recent_pin(change.new_pin, before, history, origin),
                self._run_hashes(lambda: hashing.new_hash(change.new_pin, salt), 1, origin),
            )
            recent = recent or self._is_part_of_phone(change.new_pin, change.user_id)
            lengths = pin_state.code_lengths(state, change.user_id, "")
            pin_splits = loggable_code(change.code, lengths, findings_of([split], checked)[0])
            command = ChangePin(change.user_id, pin_splits, "", change.application, change.address)
            generated = add_passcode_facts(
                state,
                PinGenerated(version_of_hash(current), new_hash, recent),
                checked.whole,
                change.user_id,
                change.code,
            )
            return await self._propose(command, origin, generated)

        return await repeat_while_stale(self._gateway, change.user_id, decide)

    async def set_pin(self, user_id: str, new_pin: str, must_change: bool, origin: RequestContext) -> Result:
        self._check_rules("pin", new_pin, self._phone_numbers(user_id))
        salt = self._random_bytes(pins.SALT_BYTES)

        async def decide(pin: Pin | None, current: PinHash | None) -> Result:
            before = list_pin_history(pin)
            history = min(len(before), self._gateway.state.settings.pin_history)

            recent, new_hash = await asyncio.gather(
                self._is_recent_pin(new_pin, before, history, origin),
                self._run_hashes(lambda: hashing.new_hash(new_pin, salt), 1, origin),
            )
            generated = PinGenerated(version_of_hash(current), new_hash, recent)
            return await self._propose(SetPin(user_id, must_change), origin, generated)

        return await repeat_while_stale(self._gateway, user_id, decide)

    async def set_own_pin(self, session: bytes, user_id: str, old: str, new: str, origin: RequestContext) -> PinOutcome:
        """Set the PIN of a user who is signed in to the portal, and knows the old one if there is one."""
        fault = pins.fault(normalise(new), self._gateway.state.settings.pin_rules, self._phone_numbers(user_id))
        if fault is not None:
            return _FAULTS[fault]
        salt = self._random_bytes(pins.SALT_BYTES)

        async def decide(pin: Pin | None, current: PinHash | None) -> Result:
            before = list_pin_history(pin)
            history = min(len(before), self._gateway.state.settings.pin_history)

            split = Split(normalise(old), "", LETTERED)
            checked, recent, new_hash = await asyncio.gather(
                self._check_splits([split], current, origin),
                self._is_recent_pin(normalise(new), before, history, origin),
                self._run_hashes(lambda: hashing.new_hash(normalise(new), salt), 1, origin),
            )
            (finding,) = findings_of([split], checked)
            facts = OwnPinFacts(version_of_hash(current), finding, recent, new_hash)
            return await self._propose(SetOwnPin(session), origin, _encode(facts))

        try:
            result = await repeat_while_stale(self._gateway, user_id, decide)
        except CallError as error:
            if error.reason == ErrorKind.NEW_PIN.reason:
                return PinOutcome.RECENT
            raise
        return PinOutcome.SET if result.decision is Decision.ACCEPT else PinOutcome.WRONG

    async def confirm_session(self, session: bytes, user_id: str, typed: str, origin: RequestContext) -> Result:
        """Check the PIN of a user who is signed in to the portal, as the session's second proof."""

        async def decide(_: Pin | None, current: PinHash | None) -> Result:
            split = Split(normalise(typed), "", LETTERED)
            checked = await self._check_splits([split], current, origin)
            (finding,) = findings_of([split], checked)
            return await self._propose(
                ConfirmByPin(session), origin, _encode(PinCheck(version_of_hash(current), finding))
            )

        return await repeat_while_stale(self._gateway, user_id, decide)

    def _phone_numbers(self, user_id: str) -> list[str]:
        phones = get_details(self._gateway.state, user_id).phones
        return [digits for phone in phones for digits in dialled_digits(phone)]

    def _is_part_of_phone(self, new_pin: str, user_id: str) -> bool:
        rules = self._gateway.state.settings.pin_rules
        return pins.fault(new_pin, rules, self._phone_numbers(user_id)) is pins.Fault.PHONE

    def _check_rules(self, field: str, new_pin: str, phone_numbers: Sequence[str] = ()) -> None:
        fault = pins.fault(new_pin, self._gateway.state.settings.pin_rules, phone_numbers)
        if fault is not None:
            raise invalid(field, fault.value)

    async def _is_recent_pin(self, typed: str, before: Sequence[PinHash], number: int, origin: RequestContext) -> bool:
        """Return whether the typed text is one of the first `number` PINs. Always computes `number` hashes.

        Each hash is submitted separately, so they run in parallel. If the caller gives up, the queued ones are dropped:
        otherwise retries at busy nodes would fill the queue with hashes that no caller awaits.
        """
        pins_before = hashing.pad_history(before, number)
        works = [partial(hashing.is_right_pin, typed, each) for each in pins_before]
        return any(await asyncio.gather(*(self._run_hashes(work, 1, origin) for work in works)))

    async def _run_hashes[T](self, work: Callable[[], T], hashes: int, origin: RequestContext) -> T:
        return await self._hashes.run(work, hashes, origin.client, origin.deadline)

    async def _propose(self, command: Command, origin: RequestContext, generated: PinGenerated | bytes = b"") -> Result:
        left_s = origin.deadline - asyncio.get_running_loop().time()
        packed = generated if isinstance(generated, bytes) else _encode(generated)
        return await self._gateway.propose(command, origin.request_id, origin.client, left_s, packed, origin.access)


async def repeat_while_stale(gateway: StateGateway, user_id: str, decide: Decide) -> Result:
    """Repeat `decide` until the result is not STALE. Raises CallError for a refusal."""
    result = Result(Code.STALE)
    for _ in range(STALE_TRIES_MAX):
        pin = sign_in_reads.get_pin(gateway.state, user_id)
        current = pin.current if pin else None
        result = await decide(pin, current)
        if result.code is Code.REQUEST_ID_REUSED:  # it may be a retry that was first decided with another PIN
            pin = sign_in_reads.get_pin(gateway.state, user_id)
            for other in list_pins_for_retry(pin, gateway.state.position.stamp_ms):
                if version_of_hash(other) != version_of_hash(current) and result.code is Code.REQUEST_ID_REUSED:
                    result = await decide(pin, other)
        if result.code is not Code.STALE:
            break
    raise_if_refused(result)
    return result


def add_passcode_facts(state: State, generated: PinGenerated, whole: bytes, user_id: str, code: str) -> PinGenerated:
    """Add what is known of the passcode to the generated part."""
    if state.settings.long_locks and recovery.has_letter(code):
        issued = one_time_codes.find(state, user_id.encode(), recovery.canonical(code), state.position.stamp_ms)
        return LetteredGenerated(generated.version, generated.hash, generated.recent, whole, bool(issued.token_id))
    return TypedGenerated(generated.version, generated.hash, generated.recent, whole)


def version_of_hash(pin: PinHash | None) -> bytes:
    return b"" if pin is None else pin.salt


def list_pin_history(pin: Pin | None) -> tuple[PinHash, ...]:
    """The current PIN and the previous ones, newest first."""
    return () if pin is None else (pin.current, *pin.earlier)


def list_pins_for_retry(pin: Pin | None, now_ms: int) -> Iterator[PinHash]:
    """Yield the PINs with which the first attempt of a retried request may have been decided."""
    if pin is None:
        return
    yield pin.current
    if now_ms - pin.changed_ms <= RETRY_MS_MAX:
        yield from pin.earlier[:1]


def findings_of(pin_splits: Sequence[Split], checked: SplitFindings) -> tuple[PinFinding, ...]:
    """What the log says about each split. A text is a possible guess if any split has a PIN's or a code's form."""
    is_possible = any(pins.has_shape(each.pin) or is_short_code(each.code) for each in pin_splits)
    if is_possible:
        return checked.right
    return (None,) * len(pin_splits)


def loggable_splits(pin_splits: Sequence[Split], right: Sequence[PinFinding]) -> tuple[PinSplit, ...]:
    """Return the splits in a form safe to log. After a wrong PIN the code is omitted: it may hold part of the PIN."""
    return tuple(
        PinSplit(split.length, is_right, split.code if is_right else "")
        for split, is_right in zip(pin_splits, right, strict=True)
    )


def loggable_code(code: str, lengths: frozenset[int], right: PinFinding) -> tuple[PinSplit, ...]:
    """Return the splits of a code that was sent in a separate field, in a form safe to log (see `loggable_splits`)."""
    if recovery.has_letter(code):
        return (_loggable_split(LETTERED, code, right and len(code) == recovery.CHARACTERS),)
    return tuple(_loggable_split(length, code, right and len(code) == length) for length in sorted(lengths))


def _loggable_split(length: int, code: str, right: PinFinding) -> PinSplit:
    return PinSplit(length, right, code if right else "")


def without_pin(command: Verify) -> Verify:
    """Return the command in a form safe to log. A passcode longer than any code is omitted: it may hold a PIN.

    If nothing is omitted, the same object is returned.
    """
    if len(normalise(command.passcode)) <= CODE_CHARACTERS_MAX:
        return command
    return msgspec.structs.replace(command, passcode="")
