"""Changes of the access rules, of permitted groups and of what calls may reach."""

import tomlkit

from tests.admission.deck import draw
from tests.admission.draws.accounts import EMPLOYEES
from tests.admission.draws.directory import FINANCE, synchronize
from tests.admission.history import History
from tests.admission.profiles import CONNECTOR, STAFF
from tests.admission.users import (
    ADMITS_BLOG_USERS,
    ADMITS_CONTRACTORS,
    ADMITS_RECOVERY_CODES,
    BLOG,
    CALLS_ARE_ALLOWED,
    INTRANET,
    PAYROLL,
    PERMITS,
    PERMITS_EVERYONE,
    SHOP,
    WIKI,
)
from tests.support.directory.openldap import READER
from tests.support.directory.servers import ldif

OTHER_METHODS = ["passkey", "app", "code", "call", "text", "bypass"]
# Each rule, by the gate that it shuts.
RULES = {
    ADMITS_CONTRACTORS: {"applications": [INTRANET], "groups": ["local:Contractors"], "action": "deny"},
    ADMITS_BLOG_USERS: {"applications": [BLOG], "action": "deny"},
    ADMITS_RECOVERY_CODES: {"applications": [PAYROLL, SHOP], "methods": OTHER_METHODS, "continue": True},
}
REMEMBERING = {"name": "Remember browsers", "applications": [INTRANET, WIKI], "remember": "7d"}


@draw(3)
def change_rules(history: History, *, in_editor: bool = False) -> None:
    """Replace all rules: some of the fixed ones, and one that denies a few users."""
    chance, employees = history.chance, history.find_users(*EMPLOYEES)
    chosen = {
        gate: rule for gate, rule in RULES.items() if chance.random() < (0.2 if gate == ADMITS_BLOG_USERS else 0.6)
    }
    rules = [{"name": f"Rule {number}", **rule} for number, rule in enumerate(chosen.values())]
    if denied := chance.sample(employees, min(len(employees), 2)):
        names = [user.name for user in denied]
        rules.append({"name": "Denied users", "applications": [PAYROLL], "users": names, "action": "deny"})
    shut = [*chosen, *(user.is_not_denied for user in denied)]
    every_gate = [*RULES, *(user.is_not_denied for user in history.users if not history.model.is_new(user.exists))]
    opened = [gate for gate in every_gate if gate not in shut and not history.holds(gate)]
    caller = chance.choice(STAFF)
    history.site.replace_file("rules", tomlkit.dumps({"rules": [*rules, REMEMBERING]}), caller, in_editor=in_editor)
    history.model.record(caller, "changes the rules", opens=opened, shuts=shut)


@draw()
def edit_rules(history: History) -> None:
    change_rules(history, in_editor=True)


def record_permitted_groups(history: History, caller: str, text: str, groups: list[str]) -> None:
    synchronize(history)  # the change waits until the directory's group has been read
    opened = [PERMITS[group] for group in groups] or [PERMITS_EVERYONE, *PERMITS.values()]
    shut = [gate for gate in (PERMITS_EVERYONE, *PERMITS.values()) if gate not in opened]
    history.model.record(caller, f"{text} {groups or 'everyone'} at payroll", opens=opened, shuts=shut)


def draw_groups(history: History) -> list[str]:
    return history.chance.sample(list(PERMITS), history.chance.choice([0, 1, 1, 2, 2]))


def permit_groups(history: History, groups: list[str], *, in_editor: bool = False) -> None:
    def edit(document) -> None:
        document["applications"][PAYROLL].pop("permitted_groups", None)
        if groups:
            document["applications"][PAYROLL]["permitted_groups"] = groups

    caller = history.chance.choice(STAFF)
    history.site.edit_site_file(edit, by=caller, in_editor=in_editor)
    record_permitted_groups(history, caller, "permits", groups)


@draw(2, needs_all_machines=True)
def permit_groups_in_site_file(history: History) -> None:
    permit_groups(history, draw_groups(history), in_editor=True)


@draw(needs_all_machines=True)
def permit_groups_by_call(history: History) -> None:
    groups, desk = draw_groups(history), history.site.caller("desk")
    desk.permit_groups(PAYROLL, groups, desk.list_machines().revision)
    record_permitted_groups(history, "desk", "permits", groups)


@draw(needs_all_machines=True)
def revert_site_file(history: History) -> None:
    permit_groups(history, first := draw_groups(history))
    revision = history.site.caller().list_machines().revision
    permit_groups(history, [] if first else ["local:Payroll"])
    history.check_changed()
    history.site.run("site", "revert", revision, "--yes", by="desk")
    record_permitted_groups(history, "desk", "reverts the site file to permit", first)


@draw(needs_all_machines=True)
def create_directory_group_again(history: History) -> None:
    """A new group with the name of a deleted one gets nothing, until an operator binds the name to it."""
    directory = history.directory
    permit_groups(history, list(PERMITS))
    members = [READER, *(entry for user, entry in directory.entries.items() if user in directory.finance)]
    directory.server.change(f"dn: {FINANCE}\nchangetype: delete\n\n")
    directory.server.change(ldif(FINANCE, "groupOfNames", cn="Finance", member=members))
    for _ in range(2):
        synchronize(history)
    history.model.record(CONNECTOR, "finds that Finance is gone", shuts=[PERMITS["directory:Finance"]])
    history.check_changed()
    history.site.run("group", "rebind", "directory:Finance", by="desk")
    synchronize(history)
    history.model.record("desk", "group rebind directory:Finance", opens=[PERMITS["directory:Finance"]])


@draw()
def pause_calls(history: History) -> None:
    history.command("phones", "allow", "DE", "--no-calls", "--no-texts", shuts=[CALLS_ARE_ALLOWED])
    history.check_changed()
    history.command("phones", "allow", "DE", "--home", opens=[CALLS_ARE_ALLOWED])
