"""Imports of files that only ever grow, as the exports of a former server do."""

import csv

from tests.admission.deck import draw
from tests.admission.draws.accounts import disable_user
from tests.admission.draws.tokens import find_devices, sessions_of, shut_device
from tests.admission.factors import Counter, CounterToken
from tests.admission.history import History, NothingToDraw
from tests.admission.profiles import STAFF
from tests.admission.users import User
from watchword.errors import NotFound

KINDS = {True: "hardware", False: "app"}


class ImportedToken(CounterToken):
    """A row of a file of tokens."""

    was_revoked_by_file = False


def write_table(history: History, name: str, header: list[str], rows: list[list]) -> str:
    with (history.site.root / name).open("w", newline="") as file:
        csv.writer(file).writerows([header, *rows])
    return name


def write_users(history: History, users: list[User]) -> str:
    return write_table(
        history, "users.csv", ["user", "group", "enabled"], [[user.name, "Payroll", "yes"] for user in users]
    )


def write_tokens(history: History, tokens: list[ImportedToken], status: str = "active") -> str:
    header = ["serial", "user", "secret", "type", "digits", "counter", "status"]
    rows = [[token.counter.name, token.holder.name, token.counter.secret, "hotp", 8, 0, status] for token in tokens]
    return write_table(history, "tokens.csv", header, rows)


def list_users(history: History) -> list[User]:
    return [user for user in history.users if user.origin == "file"]


def list_tokens(history: History) -> list[ImportedToken]:
    return [token for token in history.find(ImportedToken) if token.holder in list_users(history)]


def note_token_id(history: History, token: ImportedToken) -> bool:
    """A token gets a new ID whenever it is added. Returns whether the site has it."""
    try:
        token_id = history.site.caller().find_token(token.counter.name).token_id
    except NotFound:
        return False
    for holding in history.find(CounterToken):
        if holding.counter is token.counter:
            holding.token_id = token_id
    return True


@draw(2)
def import_again(history: History) -> None:
    """Import all rows, and then try everything of their users."""
    site, caller = history.site, history.chance.choice(STAFF)
    users, tokens = list_users(history), list_tokens(history)
    site.run("user", "import", write_users(history, users), by=caller)
    for is_hardware, kind in KINDS.items():
        file = write_tokens(history, [token for token in tokens if token.counter.is_hardware == is_hardware])
        site.attempt("token", "import", file, "--kind", kind, by=caller)  # it fails if it skips every row
    gates = [gate for user in users for gate in (*user.first_gates, user.is_in_payroll)]
    for token in tokens:
        is_present = not history.model.is_new(token.is_kept) or note_token_id(history, token)
        is_revoked = any(map(history.model.is_shut, [*token.gates, *token.holder.is_active]))
        if is_present or not is_revoked:  # an import may skip a token that a recovery has lost, if that was revoked
            gates += token.gates
    history.model.record_import(caller, "imports the files", gates)
    history.check(lambda each: each.holder in users)


@draw(3)
def import_new_rows(history: History) -> None:
    for is_hardware in KINDS:
        history.keep(ImportedToken(Counter(history.new_name("S"), is_hardware=is_hardware), history.new_user("file")))
    import_again(history)


@draw()
def import_revocation(history: History) -> None:
    """The former server has revoked a token. If staff enable it afterward, their decision stands."""
    token = history.pick(token for token in list_tokens(history) if token in find_devices(history))
    shut = [] if token.was_revoked_by_file else [token.is_enabled, *sessions_of(history, token.holder)]
    token.was_revoked_by_file |= history.holds(token.is_enabled)
    history.site.attempt("token", "import", write_tokens(history, [token], "revoked"), by="hr")
    history.model.record("hr", f"imports {token.counter.name} as revoked", shuts=shut)


@draw(prepare=lambda history: disable_user(history, ("file",)))
def revive_user(history: History) -> None:
    """Only the named user returns, although the file has all."""
    if history.release:
        raise NothingToDraw  # its option takes no names
    user = history.pick(user for user in history.find_users("file") if history.model.is_shut(user.is_enabled))
    file = write_users(history, history.find_users("file"))
    history.command("user", "import", file, "--revive", user.name, opens=[user.is_enabled, user.is_in_payroll])
    history.check(lambda each: each.holder in list_users(history))


def delete_imported_token(history: History) -> None:
    token = history.pick(
        each for each in list_tokens(history) if each.counter.is_hardware and each in find_devices(history)
    )
    shut_device(history, token, "token", "delete", token.token_id, gates=[token.is_kept])


@draw(prepare=delete_imported_token)
def revive_token(history: History) -> None:
    if history.release:
        raise NothingToDraw
    held = [token for token in list_tokens(history) if history.holds(token.holder.is_known, token.is_assigned)]
    tokens = [token for token in held if token.counter.is_hardware]
    token = history.pick(each for each in tokens if history.model.is_shut(each.is_kept))
    words = "token", "import", write_tokens(history, tokens), "--kind", "hardware", "--revive", token.counter.name
    history.command(*words, opens=token.gates)
    note_token_id(history, token)
    token.was_revoked_by_file = False
    history.check(lambda each: each in tokens)
