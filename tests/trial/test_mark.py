"""The marks of a trial, in its state and on its machine, and what follows from them."""

from unittest import mock

import pytest

from agent.machine.host import AGENT, NODE
from agent.trial import machine
from cluster.node.errors import DataRefusedError
from cluster.node.restore.checks import check_restore
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError
from cluster.services.members.trials import select_unexpected, trial_message
from cluster.state.members.commands import Invite, RecordBackup
from cluster.state.members.records import Trial
from cluster.state.restored_state import Options
from cluster.state.site import machines
from cluster.state.site.commands import AddMachine, IssueToMachine
from cluster.state.site.records import MACHINES
from tests.support.setup.hosts import FolderHost
from tests.support.state.restored import restore
from tests.support.state.site import PREFIX, new_site
from watchword.errors import FailedPrecondition
from watchword.problems import critical, warning

TRIAL = Trial(1, ("192.0.2.7/32",))


def restored(trial):
    site = new_site()
    site.add_machine("vpn-1", "radius")
    return restore(site.state, site.now_ms, Options(trial=trial)).driver


def test_a_trials_agent_gets_only_the_front_ends_and_their_secrets():
    driver = restored(TRIAL)
    assert driver.state.count(MACHINES) == 0

    agent = f"{PREFIX}machine/vpn-1/{driver.run(AddMachine('vpn-1', ())).token_id}"

    assert machines.services_of(driver.state, "vpn-1") == ["portal", "radius"], "a connector runs"
    assert machines.secrets_of(driver.state, "vpn-1") == ["cookie", "vpn"]
    codes = [driver.run(IssueToMachine((each,), bytes(32)), client=agent).code.name for each in ("radius", "directory")]
    assert codes == ["OK", "PERMISSION_DENIED"]
    assert [*trial_message(driver.state).networks] == ["192.0.2.7/32"]


@pytest.mark.parametrize("command", [Invite(60_000), RecordBackup()], ids=["invite", "backup"])
async def test_a_trial_takes_no_node_and_makes_no_backup(command):
    async def answer(trial):
        node = mock.Mock(state=restored(trial).state, propose=mock.AsyncMock(return_value="proposed"))
        return await StateGateway(node).propose(command, "request", f"{PREFIX}client/operator", 1)

    assert await answer(None) == "proposed"
    with pytest.raises(CallError, match="is a rehearsal"):
        await answer(TRIAL)


def test_a_trials_data_begins_no_other_cluster(tmp_path):
    """Every restore, failover and drill makes this check."""
    with pytest.raises(DataRefusedError, match="data of a rehearsal"):
        check_restore(mock.Mock(state=restored(TRIAL).state), mock.Mock(directory=tmp_path), 0)


def test_only_a_trial_hides_the_problems_that_follow_from_its_limits():
    problems = [critical("floating_address_unheld", ""), warning("service_failed", ""), warning("backups_off", "")]

    assert [*select_unexpected(restored(None).state, problems)] == problems
    assert [each.name for each in select_unexpected(restored(TRIAL).state, problems)] == ["service_failed"]


def test_the_machine_is_free_again_only_when_the_trial_is_erased(tmp_path):
    host, foreign = FolderHost.new(tmp_path / "spare"), tmp_path / "foreign"
    host.begin("restore --trial")
    machine.mark(host)
    host.node.mkdir()
    foreign.write_text("kept")
    (host.node / "link.key").symlink_to(foreign)
    (host.node / "other-name.key").hardlink_to(foreign)
    keys = [host.etc / "kek.key", host.agent / "last-good.key", host.node / "node.key"]
    for each in keys:
        each.write_text("secret")
    with pytest.raises(FailedPrecondition, match="runs a rehearsal"):
        host.check_free_for("restore")
    opened = [each.open("rb") for each in keys]

    machine.erase(host)

    contents = [each.read() for each in opened]
    for each in opened:
        each.close()
    assert contents == [bytes(6)] * 3, "a key stays on the disk"
    assert [each.name for each in host.root.rglob("*") if each.is_file()] == ["agent.toml"]
    assert (foreign.read_text(), [host.trial_drop_in(each).exists() for each in (NODE, AGENT)]) == ("kept", [False] * 2)
    host.check_free_for("restore")
