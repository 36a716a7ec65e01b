"""`rejoin` doesn't repeat by itself what the operator has undone in a restore or a failover."""

from unittest import mock

import pytest

from cluster.state.users.commands import DisableUser
from tests.recovery.revoking_site import SCRIPT, RevokingSite
from tools.failover import rejoining, repeating
from tools.main import run
from watchword.internal_client import InternalClient

UNDO_SCRIPT = ("--undo-revocations-by", "script")


class RejoinedSite(RevokingSite):
    """The script disables Anna. Ben is then disabled too, which only the old side's node has seen."""

    def recover(self, how, *words):
        self.mark()
        self.commit(DisableUser("anna"), SCRIPT)
        self.work()
        self.commit(DisableUser("ben"))
        self.old_node = self.new_path("old")
        self.write_node(self.old_node, self.life, self.state.position.index, self.ring.kek)
        self.write_configuration(self.old_node, [self.ring.kek])
        if how == "restore":
            self.restore(self.share, "--index", self.point, *words)
        else:
            self.fail_over_from(self.life, self.point, words=("--only-this-source", *words))

    def compare(self, monkeypatch, *words):
        """Run `rejoin --compare` on the old side. Returns the users that it has disabled, and its output."""
        disable = mock.AsyncMock()
        monkeypatch.setattr(InternalClient, "disable_user", disable)
        monkeypatch.setattr(rejoining, "_connect_to_new_cluster", lambda *_: mock.AsyncMock())
        monkeypatch.setattr(rejoining, "_fetch_state", mock.AsyncMock(return_value=self.state))
        code = run(["rejoin", "--dir", str(self.old_node), "--compare", *words])
        said = self.capsys.readouterr()
        assert code == 0, said
        return [call.kwargs["user_id"] for call in disable.await_args_list], said


@pytest.fixture
def site(tmp_path, monkeypatch, capsys):
    return RejoinedSite(tmp_path, monkeypatch, capsys)


@pytest.mark.parametrize("how", ["restore", "failover"])
def test_yes_repeats_nothing_after_a_caller_was_undone(site, monkeypatch, how):
    site.recover(how, *UNDO_SCRIPT)
    assert site.is_enabled("anna")

    disabled, said = site.compare(monkeypatch, "--yes")

    assert disabled == [], "rejoin: the undone mistake was repeated"
    assert "the user ben was disabled" in said.out
    assert "--yes repeats none" in said.err


@pytest.mark.parametrize("how", ["restore", "failover"])
def test_yes_repeats_a_revocation_if_no_caller_was_undone(site, monkeypatch, how):
    site.recover(how)
    disabled, _ = site.compare(monkeypatch, "--yes")
    assert disabled == ["ben"]


def test_a_terminal_chooses_each_change_even_after_another_failover(site, monkeypatch):
    site.recover("failover", *UNDO_SCRIPT)
    site.work()
    site.take_new_machine()
    site.fail_over_from(site.life, site.state.position.index, words=("--only-this-source",))
    monkeypatch.setattr(repeating, "is_interactive", lambda: True)
    monkeypatch.setattr(repeating, "ask_to_confirm", lambda question, **_: "ben" in question)

    disabled, _ = site.compare(monkeypatch)

    assert disabled == ["ben"]
