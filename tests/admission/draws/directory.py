"""What happens in the directory, and its synchronization. Each change is synchronized at once."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field

import tomlkit

from tests.admission.deck import draw
from tests.admission.draws.accounts import forget_sessions, new_number, pick_active, sessions_of
from tests.admission.draws.tokens import give_counter_token
from tests.admission.factors import PhoneNumber
from tests.admission.history import History
from tests.admission.profiles import CONNECTOR
from tests.admission.site import Site
from tests.admission.users import User
from tests.support.directory.openldap import BASE, READER, READER_PASSWORD, Slapd
from tests.support.directory.servers import ldif, modification
from tests.support.end_to_end.running import Process

CONFIGURATION = "directory.toml"
PEOPLE, FINANCE = f"ou=people,{BASE}", f"cn=Finance,{BASE}"


@dataclass
class Directory:
    """An OpenLDAP server, and what it has. No recovery changes either."""

    site: Site
    server: Slapd
    connector: Process | None = None
    entries: dict[User, str] = field(default_factory=dict)
    inactive: set[User] = field(default_factory=set)
    finance: set[User] = field(default_factory=set)

    def restart_connector(self) -> None:
        self.stop_connector()
        words = "connector", "directory", "--config", str(self.site.root / CONFIGURATION)
        self.site.commands_seen.append(list(words))
        self.connector = Process(*words, environment=self.site.environment)

    def stop_connector(self) -> None:
        if self.connector:
            self.connector.end()
            self.connector.close()


@contextmanager
def connect_directory(history: History) -> Iterator[Directory]:
    site = history.site
    (folder := site.root / "slapd").mkdir()
    entries = ldif(PEOPLE, "organizationalUnit", ou="people") + ldif(
        FINANCE, "groupOfNames", cn="Finance", member=READER
    )
    server = Slapd(folder, entries)
    (password := site.root / "password").write_text(READER_PASSWORD)
    password.chmod(0o600)
    account = {"bind_name": READER, "password": "file:password", "ca_file": str(server.ca_file)}
    item = {"name": "people", "base": PEOPLE, "filter": "(objectClass=inetOrgPerson)", "group": "Callers"}
    options = {
        "profile": f"{CONNECTOR}/client.toml",
        "directory": {"kind": "ldap", "servers": [server.url], "base": BASE, **account},
        "attributes": {"user_name": ["uid"], "phones": ["mobile"]},
        "items": [item],
    }
    (site.root / CONFIGURATION).write_text(tomlkit.dumps(options))
    directory = Directory(site, server)
    with closing(server):
        try:
            directory.restart_connector()
            yield directory
        finally:
            directory.stop_connector()


def synchronize(history: History, text: str = "synchronizes") -> None:
    directory = history.directory
    history.site.run("directory", "sync", "--full", "--config", CONFIGURATION)
    opened, shut = [], []
    for user in directory.entries:
        if history.model.is_new(user.exists) and user not in directory.inactive:
            opened += filter(history.model.is_new, user.first_gates)
        opened.append(user.has_name)
        (shut if user in directory.inactive else opened).append(user.has_account)
        (opened if user in directory.finance else shut).append(user.is_in_finance)
    opened = [gate for gate in opened if not history.holds(gate)]
    shut = [gate for gate in shut if history.model.admits(gate) is not False]
    history.model.record(CONNECTOR, text, opens=opened, shuts=shut)


def pick_account(history: History, *, is_active: bool = True) -> User:
    users = history.find_users("directory")
    return history.pick(user for user in users if (user not in history.directory.inactive) == is_active)


def add_entry(history: History, user: User, parent: str = PEOPLE, **attributes: str) -> str:
    entry, kind = f"cn={user.label},{parent}", "inetOrgPerson\nobjectClass: extensibleObject"
    history.directory.server.change(ldif(entry, kind, cn=user.label, sn=user.label, uid=user.name, **attributes))
    return entry


@draw(3)
def hire(history: History) -> User:
    user, number = history.new_user("directory"), new_number(history)
    history.directory.entries[user] = add_entry(history, user, mobile=number)
    synchronize(history, f"adds {user.name}")
    history.issue(CONNECTOR, PhoneNumber(number, user))
    give_counter_token(history, user)
    return user


@draw()
def lay_off_many(history: History) -> None:
    """Six departures at once wait for an operator's approval."""
    directory, users = history.directory, [history.new_user("directory") for _ in range(6)]
    directory.entries |= {user: add_entry(history, user) for user in users}
    synchronize(history, "adds six users")
    for user in users:
        give_counter_token(history, user)
        directory.server.change(f"dn: {directory.entries.pop(user)}\nchangetype: delete\n\n")
        user.origin = "departed"
    history.site.attempt("directory", "sync", "--full", "--config", CONFIGURATION)
    history.check_changed()
    history.site.run("directory", "approve", by="desk")
    synchronize(history)
    history.model.record(CONNECTOR, "disables six users", shuts=[user.has_account for user in users])


@draw()
def disable_namesake(history: History) -> None:
    """A disabled account disables the user with its name, although no item selects it."""
    user = pick_active(history, "staff")
    add_entry(history, user, BASE, nsAccountLock="TRUE")
    synchronize(history)
    history.model.record(CONNECTOR, f"finds {user.name} disabled", shuts=[user.has_account])
    user.origin = "departed"


@draw()
def replace_number_of_staff(history: History) -> None:
    """A directory's change of a staff member needs an operator's approval."""
    user = hire(history)
    user.origin = "console"
    history.command("user", "role", user.name, "operator")
    (former,), new = history.find(PhoneNumber, user), history.keep(PhoneNumber(new_number(history), user))
    history.directory.server.change(modification(history.directory.entries[user], "mobile", new.number))
    synchronize(history)
    history.check(lambda each: each.holder is user)
    history.command("user", "approve", user.name, "--yes", opens=new.gates, shuts=[former.is_valid])


@draw(2)
def disable_account(history: History) -> None:
    user = pick_account(history)
    history.directory.server.change(modification(history.directory.entries[user], "nsAccountLock", "TRUE"))
    history.directory.inactive.add(user)
    synchronize(history, f"disables {user.name}")
    history.model.record(CONNECTOR, f"ends the sessions of {user.name}", shuts=sessions_of(history, user))


@draw(2)
def enable_account(history: History) -> None:
    user = pick_account(history, is_active=False)
    history.directory.server.change(modification(history.directory.entries[user], "nsAccountLock", "FALSE"))
    history.directory.inactive.remove(user)
    synchronize(history, f"enables {user.name}")


@draw()
def delete_account(history: History) -> None:
    user = pick_account(history)
    history.directory.server.change(f"dn: {history.directory.entries.pop(user)}\nchangetype: delete\n\n")
    synchronize(history)
    history.model.record(CONNECTOR, f"deletes {user.name}", shuts=[user.has_account])
    user.origin = "departed"


@draw()
def rename_account(history: History) -> None:
    user = pick_account(history)
    former, user.name = user.name, history.new_name("renamed")
    history.directory.server.change(modification(history.directory.entries[user], "uid", user.name))
    synchronize(history, f"renames {former} to {user.name}")
    forget_sessions(history, user)


@draw(3)
def change_directory_group(history: History) -> None:
    user, directory = pick_account(history), history.directory
    how = "delete" if user in directory.finance else "add"
    directory.server.change(modification(FINANCE, "member", directory.entries[user], how=how))
    directory.finance ^= {user}
    synchronize(history, f"{how}s {user.name} in Finance")
    forget_sessions(history, user)


@draw()
def replace_number(history: History) -> None:
    """The former number stays in effect until an operator confirms the new one."""
    user = pick_account(history)
    former = history.pick(each for each in history.find(PhoneNumber, user) if history.holds(each.gates))
    new = history.keep(PhoneNumber(new_number(history), user))
    history.directory.server.change(modification(history.directory.entries[user], "mobile", new.number))
    synchronize(history)
    history.check(lambda each: each.holder is user and each in {former, new})
    history.command("user", "confirm-phones", user.name, new.number, opens=new.gates, shuts=[former.is_valid])
    forget_sessions(history, user)
