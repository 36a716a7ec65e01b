"""What staff do to tokens."""

from tests.admission.deck import draw
from tests.admission.factors import AuthenticatorApp, Counter, CounterToken, Device
from tests.admission.history import History
from tests.admission.profiles import STAFF
from tests.admission.sessions import RememberedBrowser
from tests.admission.users import PROGRAMS, User
from watchword import TOKEN_TYPE_HOTP

HOLDERS = ("staff", "file", "directory", "portal", *PROGRAMS)
DEVICES_MAX = 4


def give_counter_token(history: History, user: User, *, is_hardware: bool | None = None) -> CounterToken:
    if is_hardware is None:
        is_hardware = not user.is_own_user and history.chance.random() < 0.5
    counter, caller = Counter(history.new_name("T"), is_hardware=is_hardware), history.chance.choice(STAFF)
    kind = {"serial": counter.name, "hardware": True} if is_hardware else {}
    kind["revive"] = user.is_own_user  # a program's deleted secrets are not kept, so any could be one of them
    secret = counter.codes.byte_secret()
    added = history.site.caller(caller).add_token(user.name, TOKEN_TYPE_HOTP, secret=secret, digits=8, **kind)
    return history.issue(caller, CounterToken(counter, user, added.token_id))


def pick_user_with_room(history: History, *origins: str) -> User:
    users = [user for user in history.find_users(*origins) if history.holds(user.is_active)]
    return history.pick(user for user in users if len(history.find(Device, user)) < DEVICES_MAX)


def find_devices(history: History) -> list[Device]:
    """The devices that their holders have for certain, whether or not they are enabled."""
    users = history.find_users(*HOLDERS)
    devices = [device for device in history.find(Device) if device.holder in users]
    return [device for device in devices if history.holds(device.is_valid, device.is_kept, device.is_assigned)]


def sessions_of(history: History, user: User) -> list[str]:
    """The gates that every revocation shuts."""
    return [browser.is_valid for browser in history.find(RememberedBrowser, user)]


def shut_device(history: History, device: Device, *words: str, gates: list[str]) -> None:
    caller = history.chance.choice(STAFF)
    history.site.run(*words, by=caller)
    text = " ".join(words).replace(device.token_id, device.name)
    history.model.record(caller, text, shuts=[*gates, *sessions_of(history, device.holder)])


@draw(2)
def add_counter_token(history: History) -> None:
    give_counter_token(history, pick_user_with_room(history, *HOLDERS))


@draw(2)
def add_authenticator_app(history: History) -> None:
    user, caller = pick_user_with_room(history, "staff", "file", "directory"), history.chance.choice(STAFF)
    added = history.site.answer("token", "add", user.name, "--pending", by=caller)
    app = AuthenticatorApp(history.new_name("app "), user, added["token_id"], added["uri"])
    history.site.run("token", "confirm", app.token_id, app.first_code(), by=caller)
    history.issue(caller, app)


@draw(3)
def disable_token(history: History) -> None:
    device = history.pick(device for device in find_devices(history) if history.holds(device.is_enabled))
    shut_device(history, device, "token", "disable", device.token_id, gates=[device.is_enabled])


@draw(3)
def enable_token(history: History) -> None:
    device = history.pick(device for device in find_devices(history) if not history.holds(device.is_enabled))
    history.command("token", "enable", device.token_id, opens=[device.is_enabled])


@draw(3)
def delete_token(history: History) -> None:
    device = history.pick(find_devices(history))
    shut_device(history, device, "token", "delete", device.token_id, gates=[device.is_kept])


@draw(2)
def delete_token_for_good(history: History) -> None:
    device = history.pick(find_devices(history))
    shut_device(history, device, "token", "delete", "--final", device.token_id, gates=[device.is_kept, device.is_valid])


@draw(prepare=add_counter_token)
def undo_deletion_of_token(history: History) -> None:
    """A token from before a break-in never returns."""
    devices = [device for device in find_devices(history) if device.token_id not in history.exposed]
    device = history.pick(device for device in devices if not device.holder.is_own_user)
    shut_device(history, device, "token", "delete", device.token_id, gates=[device.is_kept])
    history.check_changed()
    history.command("token", "restore", device.token_id, "--yes", opens=[device.is_kept])


@draw(2)
def try_to_restore_token(history: History) -> None:
    """The command may refuse, as after a recovery. If it doesn't, it has still lifted only the deletion."""
    devices = [device for device in history.find(Device) if history.holds(device.holder.is_known, device.is_assigned)]
    is_shut = history.model.is_shut
    device = history.pick(device for device in devices if is_shut(device.is_kept) or is_shut(device.is_valid))
    is_restored = history.site.attempt("token", "restore", device.token_id, "--yes", by="desk").returncode == 0
    if is_restored:
        history.model.record("desk", f"token restore {device.name}", opens=[device.is_kept])
    history.check(lambda each: each is device)


def find_hardware(history: History) -> list[CounterToken]:
    tokens = [token for token in history.find(CounterToken) if token.counter.is_hardware]
    return [
        token for token in tokens if token.holder.origin in HOLDERS and history.holds(token.is_valid, token.is_kept)
    ]


@draw(3)
def unassign_token(history: History) -> None:
    token = history.pick(token for token in find_hardware(history) if token in find_devices(history))
    shut_device(history, token, "token", "unassign", token.counter.name, gates=[token.is_assigned])


def assign_from_stock(history: History, user: User) -> None:
    """The stock has the tokens that were unassigned, and those of deleted users."""
    is_shut = history.model.is_shut

    def find_holdings(counter: Counter) -> list[CounterToken]:
        return [token for token in history.find(CounterToken) if token.counter is counter]

    def is_in_stock(counter: Counter) -> bool:
        return all(is_shut(token.is_assigned) or is_shut(token.holder.exists) for token in find_holdings(counter))

    former = history.pick(token for token in find_hardware(history) if is_in_stock(token.counter))
    holdings = find_holdings(former.counter)
    token = next((token for token in holdings if token.holder is user), None)
    token = token or history.keep(CounterToken(former.counter, user, former.token_id))
    ended = [each.is_assigned for each in holdings if each is not token]
    history.command("token", "assign", former.counter.name, user.name, opens=[token.is_assigned], shuts=ended)


@draw(3)
def assign_token(history: History) -> None:
    assign_from_stock(history, pick_user_with_room(history, "staff", "file", "directory"))


@draw()
def resynchronize_token(history: History) -> None:
    """A child has played with the button."""
    tokens = [token for token in find_devices(history) if isinstance(token, CounterToken)]
    token = history.pick(token for token in tokens if history.holds(token.needs_at(token.applications[0])))
    token.attempt(history, token.applications[0])  # this passes skipped codes
    token.counter.position += 50
    history.command("token", "resync", token.token_id, token.counter.press(), token.counter.press())
    history.check(lambda each: each is token)
