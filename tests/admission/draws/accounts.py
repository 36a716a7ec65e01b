"""What staff do to users, and to their codes, PINs and phone numbers."""

import secrets

from cryptography.hazmat.primitives.kdf.argon2 import Argon2id

from tests.admission.deck import draw
from tests.admission.draws.tokens import give_counter_token, sessions_of
from tests.admission.factors import (
    BypassCode,
    Counter,
    CounterToken,
    Factor,
    PhoneNumber,
    Pin,
    RecoveryCodes,
    access_to,
    find_working_token,
    pins_required,
)
from tests.admission.history import History, NothingToDraw
from tests.admission.profiles import HELPDESK, STAFF
from tests.admission.sessions import ConsoleRole, RememberedBrowser
from tests.admission.users import INTRANET, PROGRAMS, User
from watchword import TOKEN_TYPE_HOTP
from watchword.v1.codes_pb2 import PinHash

EMPLOYEES = ("staff", "file", "directory", "portal")
EVERYONE = (*EMPLOYEES, *PROGRAMS)
LOSS = "loss"


def pick_active(history: History, *origins: str) -> User:
    return history.pick(user for user in history.find_users(*origins) if history.holds(user.is_active))


def pick_with_token(history: History, *origins: str) -> tuple[User, CounterToken]:
    """A user who gets in at the intranet, and the token with which."""
    pairs = ((user, find_working_token(history, user)) for user in history.find_users(*origins))
    return history.pick(pair for pair in pairs if pair[1])


def add_employee(history: History, origin: str, *options: str, name: str = "") -> User:
    user = history.new_user(origin, name)
    history.command("user", "add", user.name, *options, opens=user.first_gates)
    return user


def ends_with_user(history: History, user: User) -> list[str]:
    return [user.exists, *sessions_of(history, user), *(code.is_valid for code in history.find(BypassCode, user))]


def ends_with_phone(history: History, user: User) -> list[str]:
    numbers = [number for number in history.find(PhoneNumber, user) if not history.model.is_shut(number.is_valid)]
    devices = [each.is_valid for each in history.find(Factor, user) if each.is_on_phone]
    return [*devices, *(number.is_released for number in numbers), *sessions_of(history, user)]


@draw(4)
def add_user(history: History) -> None:
    give_counter_token(history, add_employee(history, "staff"))


@draw(5)
def disable_user(history: History, origins: tuple[str, ...] = EVERYONE) -> None:
    user = history.pick(user for user in history.find_users(*origins) if history.holds(user.is_enabled))
    history.command("user", "disable", user.name, shuts=[user.is_enabled, *sessions_of(history, user)])


@draw(5)
def enable_user(history: History) -> None:
    users = [user for user in history.find_users(*EVERYONE) if history.holds(user.has_account)]
    user = history.pick(user for user in users if not history.holds(user.is_enabled))
    history.command("user", "enable", user.name, opens=[user.is_enabled])


@draw(2)
def block_user(history: History) -> None:
    user = pick_active(history, *EVERYONE)
    shut = [user.is_unblocked, *sessions_of(history, user)]
    history.command("user", "block", user.name, "--reason", "ticket", shuts=shut)


@draw(2, prepare=block_user)
def unblock_user(history: History) -> None:
    user = history.pick(user for user in history.find_users(*EVERYONE) if not history.holds(user.is_unblocked))
    history.command("user", "unblock", user.name, opens=[user.is_unblocked])


@draw(3)
def delete_user(history: History, origins: tuple[str, ...] = ("staff", "file", "portal")) -> None:
    delete_this_user(history, history.pick(history.find_users(*origins)))


def delete_this_user(history: History, user: User) -> None:
    user.permanent_id = history.site.caller().get_permanent_id(user.name)
    history.command("user", "delete", user.name, "--yes", shuts=ends_with_user(history, user))


@draw(3, prepare=delete_user)
def restore_user(history: History) -> None:
    """A restore to a time at which the user didn't exist leaves nothing to restore."""
    deleted = [user for user in history.users if not user.is_own_user and history.model.is_shut(user.exists)]
    user = history.pick(user for user in deleted if history.holds(user.has_name))
    if user.origin == "file":  # an import may have added a disabled user with the name
        history.site.attempt("user", "delete", user.name, "--yes")
    history.command("user", "restore", user.name, "--id", user.permanent_id, "--yes", opens=[user.exists])


def restore_users_again(history: History) -> None:
    """Restore the users who were deleted at a recovery point, and restored later. The recovery may have done that."""
    for user in history.users:
        if user.permanent_id and history.model.admits(user.exists) is None and history.holds(user.has_name):
            done = history.site.attempt("user", "restore", user.name, "--id", user.permanent_id, "--yes", by="desk")
            if done.returncode == 0:
                history.model.record("desk", f"user restore {user.name}", opens=[user.exists])


@draw(prepare=lambda history: delete_user(history, ("staff",)))
def forget_user(history: History) -> None:
    """Imported users are left out, because they would count as new."""
    deleted = [user for user in history.users if user.origin == "staff" and history.model.is_shut(user.exists)]
    user = history.pick(user for user in deleted if history.holds(user.has_name))
    history.command("user", "forget", user.name, shuts=[user.has_name])
    history.site.attempt("user", "restore", user.name, "--yes")


@draw()
def lock_and_unlock(history: History) -> None:
    user, token = pick_with_token(history, *EMPLOYEES)
    for command in ("unlock", "user unlock"):
        for guess in range(5):
            history.site.attempt("verify", user.name, f"0000000{guess}", "--application", INTRANET)
        history.model.record("a stranger", f"guesses five codes of {user.name}")
        code = token.counter.codes.at(token.counter.position)
        if history.site.attempt("verify", user.name, code, "--application", INTRANET).returncode == 0:
            history.report(token, "is locked out, but gets in", INTRANET)
            return
        history.command(*command.split(), user.name)
        history.check(lambda each: each is token)


@draw(3)
def report_lost_phone(history: History, user: User | None = None) -> None:
    user = user or history.pick(history.find_users(*EVERYONE))
    history.command("user", "lost", user.name, "--yes", shuts=ends_with_phone(history, user), kind=LOSS)


@draw(2, prepare=lambda history: report_lost_phone(history, set_phone_number(history)))
def release_numbers(history: History) -> None:
    numbers = [number for number in history.find(PhoneNumber) if history.holds(number.holder.is_known, number.is_valid)]
    number = history.pick(number for number in numbers if history.model.is_shut(number.is_released))
    history.command("user", "release", number.holder.name, opens=[number.is_released])


def new_number(history: History) -> str:
    return f"+4930901{int(history.new_name('')):05}"


@draw(3)
def set_phone_number(history: History) -> User:
    user, number = history.pick(history.find_users("staff", "portal")), new_number(history)
    caller = history.chance.choice(STAFF)
    history.site.run("user", "set", user.name, "--phone", number, "--allow", "call", by=caller)
    history.issue(caller, PhoneNumber(number, user), replaces=history.find(PhoneNumber, user))
    forget_sessions(history, user)
    return user


def forget_sessions(history: History, user: User) -> None:
    """Stop trying a user's remembered browsers after a change that may or may not count as a revocation."""
    for browser in history.find(RememberedBrowser, user):
        history.credentials.remove(browser)


@draw(2)
def issue_recovery_codes(history: History) -> None:
    user, caller = pick_active(history, *EMPLOYEES), history.chance.choice(STAFF)
    codes = history.site.answer("token", "recovery", user.name, by=caller)["codes"]
    issued = RecoveryCodes(history.new_name("recovery codes "), user, codes)
    history.issue(caller, issued, replaces=history.find(RecoveryCodes, user))


def give_bypass(history: History, user: User) -> BypassCode:
    caller = history.chance.choice(STAFF)
    passcode = history.site.answer("bypass", user.name, "--reason", "ticket", "--for", "1d", by=caller)["passcode"]
    issued = BypassCode(history.new_name("bypass code "), user, [passcode])
    return history.issue(caller, issued, replaces=history.find(BypassCode, user))


@draw(3)
def issue_bypass(history: History) -> None:
    give_bypass(history, pick_active(history, *EVERYONE))


@draw(prepare=issue_bypass)
def revoke_bypass(history: History) -> None:
    code = history.pick(code for code in history.find(BypassCode) if history.holds(code.gates, code.holder.is_known))
    caller = history.chance.choice(STAFF)
    history.site.caller(caller).revoke_bypass(code.holder.name)
    history.model.record(caller, f"revokes {code.name}", shuts=[code.is_valid])
    forget_sessions(history, code.holder)


def new_pin(history: History) -> str:
    """No three digits in a row are equal or count up or down."""
    return "".join(f"{history.chance.choice('036')}{history.chance.choice('89')}" for _ in range(5))


def record_pin(history: History, caller: str, user: User, digits: str) -> None:
    history.issue(caller, Pin(digits, user), replaces=history.find(Pin, user))
    forget_sessions(history, user)


@draw(2)
def set_pin(history: History) -> None:
    user, _ = pick_with_token(history, "staff", "file")
    if history.chance.random() < 0.5 and (pins := history.find(Pin)):
        user = history.pick(pin.holder for pin in pins if history.holds(pin.holder.is_known))
    digits, caller = new_pin(history), history.chance.choice(STAFF)
    history.site.run("pin", "set", user.name, by=caller, typed=f"{digits}\n")
    record_pin(history, caller, user, digits)


@draw()
def import_pin(history: History) -> None:
    user, _ = pick_with_token(history, "staff", "file")
    if history.find(Pin, user):
        raise NothingToDraw
    digits, salt = new_pin(history), secrets.token_bytes(16)
    hashed = Argon2id(salt=salt, length=32, iterations=1, lanes=1, memory_cost=64).derive(digits.encode())
    history.site.caller("hr").import_pin(user.name, PinHash(salt=salt, hash=hashed, memory_kib=64, passes=1, lanes=1))
    record_pin(history, "hr", user, digits)


@draw(prepare=set_pin)
def change_pin(history: History) -> None:
    pins = [pin for pin in history.find(Pin) if history.holds(pin.gates) and find_working_token(history, pin.holder)]
    pin, digits = history.pick(pins), new_pin(history)
    user, token = pin.holder, find_working_token(history, pin.holder)
    token.attempt(history, INTRANET)  # this passes skipped codes
    with pins_required(history):
        code = token.counter.press()
        history.site.caller().change_pin(user.name, pin.digits, code, digits, access=access_to(INTRANET))
    record_pin(history, user.name, user, digits)


@draw(4)
def join_group(history: History) -> None:
    user = history.pick(history.find_users(*EMPLOYEES))
    if history.chance.random() < 0.6:
        history.command("group", "add", "Payroll", user.name, opens=[user.is_in_payroll])
    else:
        history.command("group", "add", "Contractors", user.name, shuts=[user.is_no_contractor])
    forget_sessions(history, user)


@draw(3)
def leave_payroll(history: History) -> None:
    user = history.pick(user for user in history.find_users(*EMPLOYEES) if history.holds(user.is_in_payroll))
    history.command("group", "remove", "Payroll", user.name, shuts=[user.is_in_payroll])
    forget_sessions(history, user)


@draw()
def leave_contractors(history: History) -> None:
    user = history.pick(user for user in history.find_users(*EMPLOYEES) if not history.holds(user.is_no_contractor))
    history.command("group", "remove", "Contractors", user.name, opens=[user.is_no_contractor])


@draw()
def grant_console_role(history: History) -> None:
    user = add_employee(history, "console")
    give_counter_token(history, user)
    caller = history.chance.choice(STAFF)
    history.site.run("user", "role", user.name, history.chance.choice(["helpdesk", "operator"]), by=caller)
    history.issue(caller, ConsoleRole("the console role", user))


@draw()
def approve_device_of_staff(history: History) -> None:
    """The console refuses a token that the helpdesk has assigned, until an operator approves it."""
    user, counter = add_employee(history, "console"), Counter(history.new_name("T"), is_hardware=True)
    options = {"secret": counter.codes.byte_secret(), "digits": 8, "serial": counter.name, "hardware": True}
    added = history.site.caller("desk").add_token("", TOKEN_TYPE_HOTP, **options)
    token = history.keep(CounterToken(counter, user, added.token_id))
    history.command("token", "assign", counter.name, user.name, by=HELPDESK, opens=token.gates)
    role = history.keep(ConsoleRole("the console role", user))
    history.command("user", "role", user.name, "operator")
    history.check(lambda each: each is role)
    history.command("user", "approve", user.name, "--yes", opens=role.gates)


@draw(prepare=grant_console_role)
def revoke_console_role(history: History) -> None:
    role = history.pick(role for role in history.find(ConsoleRole) if history.holds(role.needs_at("console")))
    history.command("user", "role", role.holder.name, "none", shuts=[role.is_valid])
