"""The event for a user who joins a group that skips the second factor."""

from cluster.state.rules.records import Action, Rule
from cluster.state.users.commands import PutUser, SetMembership
from tests.state.version_scenarios import Recorder


def test_only_gaining_an_exemption_is_reported_whichever_command_gives_the_group():
    site = Recorder()
    site.user("anna")
    site.set_rule(Rule("kiosks", groups=("local:kiosks",), action=Action.SKIP))

    def reported(command):
        return [(each.user_id, each.subject) for each in site.ok(command).events if each.kind == "exempt_group_joined"]

    assert reported(SetMembership("anna", "Sales", member=True)) == []
    assert reported(SetMembership("anna", "Kiosks", member=True)) == [("anna", "kiosks")]
    assert reported(SetMembership("anna", "Board", member=True)) == []
    assert reported(SetMembership("anna", "Kiosks", member=False)) == []
    assert reported(PutUser("ben", values=(("group", "Kiosks"),))) == [("ben", "kiosks")]
