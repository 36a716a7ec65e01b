"""A simple model of users: used codes, counted failures, lockouts and PINs.

The model follows the committed commands and their results. It raises Violation if a result contradicts it. Codes have
eight digits, so two codes are hardly ever equal by chance.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

import msgspec

from cluster.state.core import features, results
from cluster.state.core.commands import VERSION, Command
from cluster.state.core.records import COMMAND_VERSION_FIRST
from cluster.state.core.results import Code, Decision, Reason, Result
from cluster.state.settings.records import OathPin, Settings
from cluster.state.sign_in.commands import (
    ChangePin,
    IssueBypass,
    IssueRecoveryCodes,
    SetPin,
    TypedGenerated,
    Verify,
    VerifyPin,
)
from cluster.state.sign_in.one_time_codes import split_generated
from cluster.state.sign_in.records import PinHash
from cluster.state.tokens.commands import AddToken, ConfirmToken, DeleteToken, DisableToken, EnableToken, ResyncToken
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import (
    AddUser,
    DeleteUser,
    DisableUser,
    EnableUser,
    ForgetUser,
    RestoreUser,
    UnlockUser,
)
from factors.lockout import LONG_LOCK_FROM
from factors.otp import Otp, code_at, step_at
from factors.passcode import normalise
from factors.recovery import canonical, fingerprint
from tests.simulation.clients import Call
from tests.simulation.requests import ChangePinRequest, SignInRequest
from tests.simulation.world import Violation

COUNTED = {Reason.WRONG, Reason.REPLAYED, Reason.TOO_OLD}
RETYPED_MS = 120_000  # after a token's last use, its used codes are no failure
LONG_LOCKS_ON = 15  # the rise to this command version turns `long_locks` on
DRIFT_SEARCHED = 150  # time steps; more than a resynchronisation can move a token's clock
PEOPLE = (
    Verify,
    VerifyPin,
    ChangePin,
    SetPin,
    AddUser,
    EnableUser,
    DisableUser,
    DeleteUser,
    RestoreUser,
    ForgetUser,
    UnlockUser,
    AddToken,
    ConfirmToken,
    ResyncToken,
    EnableToken,
    DisableToken,
    DeleteToken,
    IssueRecoveryCodes,
    IssueBypass,
)


def _decode_generated(generated: bytes) -> TypedGenerated:
    fields = msgspec.msgpack.decode(generated)  # with long locks, a further one follows
    return msgspec.convert(fields[: len(TypedGenerated.__struct_fields__)], TypedGenerated)


Passcode = tuple[object, ...]  # equal for equal passcodes, if it is asked for the same tokens


@dataclass(slots=True)
class Device:
    """A token. `spent`: the highest counter or time step whose code was accepted."""

    user_id: str
    otp: Otp
    hotp: bool
    period_s: int
    spent: int = -1
    active: bool = True
    used_ms: int | None = 0  # None if a restore may have learned of a later use


@dataclass(slots=True)
class Account:
    """A user. `failures`: the failed attempts that may still count towards a lockout, with time and passcode.

    `streak`: the passcodes of the failed attempts that may count towards a long lock.
    """

    enabled: bool = True
    failures: list[tuple[int, Passcode | None]] = field(default_factory=list)
    streak: list[Passcode | None] = field(default_factory=list)
    locked_until_ms: int = 0
    is_counted: bool = True  # False after an attempt that may or may not have been a failure
    pin: PinHash | None = None
    pin_changed_ms: int = 0
    must_change: bool = False
    salt: bytes = b""  # of the recovery codes
    recovery: set[bytes] = field(default_factory=set)
    bypass: tuple[bytes, bytes, int] | None = None  # salt, fingerprint, end


class Accounts:
    """All users and tokens. The ledger replaces `settings` when a command changes them."""

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.command_version = COMMAND_VERSION_FIRST
        self._is_restored = False
        self._devices: dict[str, Device] = {}
        self._accounts: dict[str, Account] = {}
        self._deleted: list[tuple[str, Account, dict[str, Device]]] = []
        self._returned: set[str] = set()  # the tokens of restored users
        self.users_restored = self.accepted_again = 0
        self.ever: dict[str, int] = {}  # by token, deleted ones too: the highest accepted counter or time step
        self.resynchronised: Counter[str] = Counter()  # by token
        self.used: list[tuple[str, str]] = []  # accepted sign-ins, in order: the user's id and the code
        self.accepted = 0
        self.one_time_used = 0

    def restored(self, counter_jump: int, spent: Mapping[str, int]) -> None:
        """Applies a restore: counters jump ahead, and recovery codes and bypasses end.

        `spent`: by token, the codes accepted after the recovery point that must stay closed.
        """
        for token_id, device in self._all_devices().items():
            device.spent = max(device.spent, spent.get(token_id, -1))
            device.used_ms = None if token_id in spent else device.used_ms
            if device.hotp:
                device.spent += counter_jump
        for account in (*self._accounts.values(), *(each for _, each, _ in self._deleted)):
            account.recovery, account.bypass = set(), None
        self.command_version = max(self.command_version, VERSION)
        self._is_restored = True

    def _all_devices(self) -> dict[str, Device]:
        return self._devices | {name: each for _, _, devices in self._deleted for name, each in devices.items()}

    def _restore_user(self, user_id: str) -> None:
        found = [each for each in self._deleted if each[0] == user_id]
        if not found or user_id in self._accounts:
            raise Violation(f"{user_id} was restored, but exists or was erased")
        self._deleted.remove(found[-1])
        _, account, devices = found[-1]
        self._accounts[user_id], account.bypass = account, None
        self._devices |= devices
        self._returned |= devices.keys()
        self.users_restored += 1

    def is_event_based(self, token_id: str) -> bool:
        device = self._all_devices().get(token_id)
        return device is not None and device.hotp

    def take(self, stamp_ms: int, command: Command, generated: bytes, result: Result, call: Call | None) -> None:
        """Applies one command. `call` is the client's record of it, with the passcode that was typed."""
        if isinstance(command, (Verify, VerifyPin, ChangePin)):
            if result.code is Code.OK:
                self._attempt(stamp_ms, command, generated, result, call)
                if isinstance(command, ChangePin) and result.decision is Decision.ACCEPT:
                    self._set_pin(stamp_ms, command.user_id, generated, must_change=False)
        elif result.code is Code.OK:
            self._change(stamp_ms, command, generated, result)

    def _change(self, stamp_ms: int, command: Command, generated: bytes, result: Result) -> None:
        match command:
            case AddUser(user_id):
                self._accounts[user_id] = Account()
            case DeleteUser(user_id):
                own = [name for name, each in self._devices.items() if each.user_id == user_id]
                self._deleted.append(
                    (user_id, self._accounts.pop(user_id), {name: self._devices.pop(name) for name in own})
                )
            case RestoreUser(user_id):
                self._restore_user(user_id)
            case ForgetUser(user_id):
                self._deleted = [each for each in self._deleted if each[0] != user_id]
            case EnableUser(user_id) | DisableUser(user_id):
                self._accounts[user_id].enabled = isinstance(command, EnableUser)
            case UnlockUser(user_id):
                account = self._accounts[user_id]
                account.failures, account.locked_until_ms, account.is_counted = [], 0, True
                account.streak.clear()
            case SetPin(user_id, must_change):
                self._set_pin(stamp_ms, user_id, generated, must_change=must_change)
            case IssueRecoveryCodes(user_id):
                account = self._accounts[user_id]
                account.salt, fingerprints = split_generated(generated)
                account.recovery = set(fingerprints)
            case IssueBypass(user_id, seconds):
                salt, (only,) = split_generated(generated)
                account = self._accounts[user_id]
                if not account.enabled:
                    raise Violation(f"a bypass for {user_id}, who is disabled")
                account.bypass = (salt, only, stamp_ms + 1000 * seconds)
            case AddToken(user_id, kind, algorithm, digits, period_s, pending=pending, secret=secret):
                otp = Otp(secret, algorithm, digits)
                device = Device(user_id, otp, kind is TokenType.HOTP, period_s, active=not pending)
                self._devices[result.token_id] = device
            case EnableToken(token_id) | DisableToken(token_id):
                self._devices[token_id].active = isinstance(command, EnableToken)
            case ResyncToken(token_id, first_code, second_code):
                self.resynchronised[token_id] += 1
                self._spend(stamp_ms, token_id, first_code)
                self._spend(stamp_ms, token_id, second_code)
            case ConfirmToken(token_id, code):
                self._spend(stamp_ms, token_id, code)
                self._devices[token_id].active, self._devices[token_id].used_ms = True, stamp_ms
            case DeleteToken(token_id):
                del self._devices[token_id]

    def _set_pin(self, stamp_ms: int, user_id: str, generated: bytes, *, must_change: bool) -> None:
        account = self._accounts[user_id]
        account.pin, account.pin_changed_ms = _decode_generated(generated).hash, stamp_ms
        account.must_change = must_change

    # -- attempts ----------------------------------------------------------------------------------------------------
    def _attempt(
        self,
        stamp_ms: int,
        command: Verify | VerifyPin | ChangePin,
        generated: bytes,
        result: Result,
        call: Call | None,
    ) -> None:
        user_id, reason = command.user_id, result.reason
        account = self._accounts.get(user_id)
        if (account is None) != (reason is Reason.UNKNOWN_USER):
            raise Violation(f"{user_id} got {reason.name}, exists: {account is not None}")
        if account is None:
            return
        off = [name for name, device in self._devices.items() if device.user_id == user_id and not device.active]
        if account.enabled == (reason is Reason.DISABLED) and result.token_id not in off:
            raise Violation(f"{user_id} got {reason.name}, enabled: {account.enabled}")
        if reason is Reason.RESTORED and not self._is_restored:
            raise Violation(f"{user_id} got RESTORED in the first incarnation")
        if not account.enabled:
            return
        locked = stamp_ms < account.locked_until_ms
        may_have_long_lock = len(account.streak) >= LONG_LOCK_FROM and reason is Reason.LOCKED
        if account.is_counted and locked != (reason is Reason.LOCKED) and not may_have_long_lock:
            raise Violation(f"{user_id} is {'' if locked else 'not '}locked, but got {reason.name}")
        since = stamp_ms - self.settings.lockout_window_ms
        account.failures = [failure for failure in account.failures if failure[0] > since]
        passcode = self._passcode(command, generated)
        repeated = passcode is not None and passcode in [failed for _, failed in account.failures]
        if result.decision is Decision.ACCEPT:
            if repeated and account.is_counted:
                raise Violation(f"{user_id} was accepted with a passcode that had failed")
            self._accept(stamp_ms, command, result, account, call)
        elif reason in COUNTED and not repeated:
            is_late = self._is_late(stamp_ms, result)
            # A passcode counts only once in a streak, and the model doesn't follow all that shortens a streak.
            if is_late is None or (passcode is not None and passcode in account.streak):
                account.is_counted = False
            elif not is_late:
                self._count(stamp_ms, account, passcode)
            if not is_late and self.command_version >= LONG_LOCKS_ON:
                account.streak.append(passcode)
            if account.is_counted:
                self._check_rejection(stamp_ms, command, account)

    def _is_late(self, stamp_ms: int, result: Result) -> bool | None:
        if self.command_version < features.LATE_CODES or result.reason is Reason.WRONG:
            return False
        if result.reason is Reason.TOO_OLD:
            return True
        used_ms = self._devices[result.token_id].used_ms
        return None if used_ms is None else stamp_ms < used_ms + RETYPED_MS

    def _passcode(self, command: Verify | VerifyPin | ChangePin, generated: bytes) -> Passcode | None:
        """None if it is not known, or each repetition counts."""
        typed: str | bytes
        if isinstance(command, Verify):
            typed = canonical(normalise(command.passcode))
        else:
            typed = _decode_generated(generated).whole
        if self.command_version < features.REPEATED_PASSCODES or not typed:
            return None
        tokens = [name for name, device in self._devices.items() if device.user_id == command.user_id]
        return typed, command.token_id, *tokens

    def _accept(
        self,
        stamp_ms: int,
        command: Verify | VerifyPin | ChangePin,
        result: Result,
        account: Account,
        call: Call | None,
    ) -> None:
        self.accepted += 1
        self.accepted_again += result.token_id in self._returned
        account.failures, account.locked_until_ms, account.is_counted = [], 0, True
        if result.token_id in self._devices:
            self._devices[result.token_id].used_ms = stamp_ms
            account.streak.clear()
        pin = account.pin if self.settings.oath_pin == OathPin.REQUIRED else None
        if (pin is None) != isinstance(command, Verify):
            raise Violation(f"{command.user_id} was accepted by {type(command).__name__}; has a PIN: {pin is not None}")
        old = 0 < self.settings.pin_max_age_ms <= stamp_ms - account.pin_changed_ms
        due = isinstance(command, VerifyPin) and (account.must_change or old)
        if due != (result.reason is Reason.PIN_DUE):
            raise Violation(f"{command.user_id} got {result.reason.name}; the PIN must be changed: {due}")
        spent = [code for code in codes_of(command) if self._is_spent_by(stamp_ms, command.user_id, result, code)]
        if not spent:
            raise Violation(f"{result.token_id} accepted a code that was spent, or belongs to no token")
        self.used += [(command.user_id, code) for code in spent]
        request = None if call is None else call.request
        if isinstance(request, (SignInRequest, ChangePinRequest)) and not any(
            request.is_typed(code, pin) for code in spent
        ):
            raise Violation(f"{command.user_id} was accepted with a wrong PIN")

    def _count(self, stamp_ms: int, account: Account, passcode: Passcode | None) -> None:
        account.failures.append((stamp_ms, passcode))
        if len(account.failures) >= self.settings.lockout_failures:
            account.failures.clear()
            account.locked_until_ms = stamp_ms + self.settings.lockout_duration_ms

    def _check_rejection(self, stamp_ms: int, command: Verify | VerifyPin | ChangePin, account: Account) -> None:
        """Checks that the rejected code was neither within the look-ahead nor an unused one-time code."""
        for code in codes_of(command):
            for device in self._devices.values():
                if device.user_id == command.user_id and device.hotp and device.active:
                    ahead = range(device.spent + 1, device.spent + 2 + self.settings.hotp_look_ahead)
                    if any(code_at(device.otp, position) == code for position in ahead):
                        raise Violation(f"a right code of {command.user_id} was rejected")
            if self._one_time(stamp_ms, account, code):
                raise Violation(f"a one-time code of {command.user_id} that was never used was rejected")

    # -- what is used once -------------------------------------------------------------------------------------------
    def _is_spent_by(self, stamp_ms: int, user_id: str, result: Result, code: str) -> bool:
        if result.token_id not in (results.RECOVERY_CODE, results.BYPASS):
            return self._find(stamp_ms, result.token_id, code, user_id)
        account = self._accounts[user_id]
        if result.token_id not in self._one_time(stamp_ms, account, code):
            return False
        self.one_time_used += 1
        account.recovery.discard(fingerprint(canonical(code), account.salt))
        if result.token_id == results.BYPASS:
            account.bypass = None
        return True

    def _one_time(self, stamp_ms: int, account: Account, code: str) -> list[str]:
        found = []
        if account.salt and fingerprint(canonical(code), account.salt) in account.recovery:
            found.append(results.RECOVERY_CODE)
        if account.bypass is not None:
            salt, only, end_ms = account.bypass
            if stamp_ms < end_ms and fingerprint(canonical(code), salt) == only:
                found.append(results.BYPASS)
        return found

    def _spend(self, stamp_ms: int, token_id: str, code: str) -> None:
        if not self._find(stamp_ms, token_id, code, None):
            raise Violation(f"token {token_id} accepted a code that was spent, or belongs to another token")

    def _find(self, stamp_ms: int, token_id: str, code: str, user_id: str | None) -> bool:
        """Whether the code belongs to a position after the last used one; if so, marks that position as used."""
        device = self._devices.get(token_id)
        if device is None or user_id not in (None, device.user_id) or not (device.active or user_id is None):
            raise Violation(f"{token_id} accepted a code, but is disabled or not a token of {user_id or 'any user'}")
        for position in self._candidates(device, stamp_ms):
            if code_at(device.otp, position) == code:
                device.spent = self.ever[token_id] = position
                return True
        return False

    def _candidates(self, device: Device, stamp_ms: int) -> Iterable[int]:
        first = device.spent + 1
        if device.hotp:
            return range(first, first + self.settings.resync_positions + 2)
        now = step_at(stamp_ms, device.period_s)
        near = sorted(range(now - DRIFT_SEARCHED, now + DRIFT_SEARCHED), key=lambda step: abs(step - now))
        return (step for step in near if step >= first)


def codes_of(command: Verify | VerifyPin | ChangePin) -> tuple[str, ...]:
    """The codes that the command may be accepted for."""
    if isinstance(command, Verify):
        return (command.passcode,)
    return tuple(split.code for split in command.splits if split.right)
