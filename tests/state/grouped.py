"""A state with users, two directories and rules about groups, whose decisions a test can ask for."""

from cluster.state.core.commands import VERSION
from cluster.state.core.records import Role
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.members.commands import RaiseVersion, ReportMember
from cluster.state.rules import enforcement, known_groups, revisions
from cluster.state.rules.commands import BindGroups, PutMemberships, ReplaceRules, ReportGroups
from cluster.state.rules.deciding import decide
from cluster.state.rules.known_groups import Purpose
from cluster.state.rules.records import Action, GroupReport, Rule
from cluster.state.settings.commands import SetSettings
from cluster.state.users.commands import PutUser
from tests.state.version_scenarios import Recorder
from tests.support.state.accounts import CLIENTS
from tests.support.state.site import NODE

OTHER = "directory-b"


def rules_about(group):
    """The group is exempt at the kiosk, denied at the payroll, and alone admitted at the VPN."""
    return (
        Rule("Exempt", ("kiosk",), (group,), action=Action.SKIP),
        Rule("Denied", ("payroll",), (group,), action=Action.DENY),
        Rule("Admitted", ("vpn",), (group,)),
        Rule("Others", ("vpn",), action=Action.DENY),
    )


# What `rules_about` decides at the kiosk, the payroll and the VPN.
MEMBER, POSSIBLE, STRANGER = "SKIP DENY REQUIRE", "REQUIRE DENY DENY", "REQUIRE REQUIRE DENY"


class Grouped(Recorder):
    def __init__(self, version=VERSION):
        super().__init__(version, **{"lenient_directory": 0} if version == VERSION else {})
        self.leases[OTHER] = Role.CONNECTOR
        self.take_leases()

    def as_connector(self, command, *arguments, lease="directory"):
        return self.ok(command(lease, self.network.epochs[lease], *arguments), client=CLIENTS[Role.CONNECTOR])

    def synchronized(self, name, lease="directory"):
        self.ok(PutUser(name, 0, (), lease, self.network.epochs[lease], f"id-{name}"), client=CLIENTS[Role.CONNECTOR])

    def members(self, lease="directory", **groups):
        self.as_connector(PutMemberships, tuple(groups.items()), lease=lease)

    def report(self, *existing, missing=(), lease="directory"):
        reports = (GroupReport(each, exists=each in existing) for each in (*existing, *missing))
        self.as_connector(ReportGroups, tuple(reports), lease=lease)

    def bind(self, *groups, lease="directory"):
        self.as_connector(BindGroups, groups, lease=lease)

    def apply(self, rules, *, at_once=False):
        parts = self.upload(b"# rules"), self.upload(revisions.pack_rules(rules))
        self.ok(ReplaceRules(revisions.latest(self.state).revision, *parts, at_once))

    def upgrade(self):
        self.ok(ReportMember(VERSION, "new"), client=NODE)
        self.ok(RaiseVersion(VERSION), client=NODE)

    def tighten(self):
        self.ok(SetSettings((("lenient_directory", 0),)))

    def decisions(self, name):
        index = self.state.access_rules
        user = enforcement.facts_of(self.state, index, name, self.now_ms)
        rules = (decide(index, each, user, b"", self.now_ms).rule for each in ("kiosk", "payroll", "vpn"))
        return " ".join((each.action if each else Action.REQUIRE).name for each in rules)

    def membership(self, text, name, purpose=Purpose.ACCESS):
        return known_groups.membership(self.state, SourcedGroup.parse(text), name, self.now_ms, purpose).name

    def state_of(self, text):
        return known_groups.current_view(self.state, self.now_ms).state_of(self.state, SourcedGroup.parse(text)).name
