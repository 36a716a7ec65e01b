"""`rejoin` offers what a former node has revoked after the last entry that a recovery has read, and nothing else."""

import json
from contextlib import asynccontextmanager
from unittest import mock

import pytest

from cluster.state.api_keys.commands import RevokeApiKey
from cluster.state.clients.commands import RevokeClient
from cluster.state.staff.commands import SetUserRole
from cluster.state.tokens.commands import DeleteToken, ReportLost, UnassignToken
from cluster.state.tokens.records import TOKENS
from cluster.state.users.commands import AddUser, BlockUser, DeleteUser, DisableUser, EnableUser
from tests.recovery.revoking_site import SCRIPT, YEAR_S, RevokingSite
from tools.failover import rejoining, repeating
from tools.main import run
from tools.restore import offer_question
from watchword.internal_client import InternalClient
from watchword.v1.events_pb2 import AuditEvent

UNDO_SCRIPT = ("--undo-revocations-by", "script")
CALLS = (
    *("disable_user", "block_user", "report_lost", "set_user_role", "disable_token", "unassign_token"),
    *("revoke_client", "revoke_api_key", "set_secret", "delete_user", "delete_token", "remove_machine"),
)


class RejoinedSite(RevokingSite):
    """`trail` stands for the new cluster's audit trail. tests/failover has `rejoin` with running nodes."""

    def __init__(self, folder, monkeypatch, capsys):
        super().__init__(folder, monkeypatch, capsys)
        self.trail, self.calls = [], mock.AsyncMock()

        @asynccontextmanager
        async def connect(_profile):
            yield None

        for name in CALLS:
            monkeypatch.setattr(InternalClient, name, getattr(self.calls, name))
        monkeypatch.setattr(rejoining, "_load_profile", lambda *_: None)
        monkeypatch.setattr(rejoining, "_connect", connect)
        monkeypatch.setattr(rejoining, "_fetch_state", mock.AsyncMock(side_effect=lambda _: self.state))
        monkeypatch.setattr(rejoining, "system_wall_ms", self.clock.wall_ms)
        monkeypatch.setattr(repeating, "_read_events", mock.AsyncMock(return_value=self.trail))
        self.mark()

    def keep_node(self):
        self.old_node = self.new_path("old")
        self.write_node(self.old_node, self.life, self.state.position.index, self.ring.kek)
        self.write_configuration(self.old_node, [self.ring.kek])

    def recover(self, how="failover", *words):
        """Go back to the recovery point. Only the kept node has what the folder doesn't have by now."""
        self.clock.seconds += 60
        if how == "restore":
            assert self.restore(self.share, "--index", self.point, *words), self.refusal
        else:
            self.fail_over_from(self.life, self.point, words=("--only-this-source", *words))
        self.clock.seconds += 60

    def split(self, *commands):
        for command in commands:
            self.commit(command)
        self.keep_node()
        self.recover()

    def compare(self, *words):
        """Run `rejoin --compare` on the old side. Returns its calls, each with its first argument."""
        code = run(["rejoin", "--dir", str(self.old_node), "--compare", *words])
        self.said = self.capsys.readouterr()
        assert code == 0, self.said.err
        return [(name, next(iter(arguments.values()))) for name, _, arguments in self.calls.mock_calls]


@pytest.fixture
def site(tmp_path, monkeypatch, capsys):
    return RejoinedSite(tmp_path, monkeypatch, capsys)


@pytest.mark.parametrize("how", ["restore", "failover"])
@pytest.mark.parametrize("answer", [UNDO_SCRIPT, ()])
def test_yes_repeats_only_what_the_recovery_has_not_read(site, how, answer):
    site.commit(DisableUser("anna"), SCRIPT)
    site.work()
    site.commit(DisableUser("ben"), SCRIPT)
    site.keep_node()
    site.recover(how, *answer)
    assert site.is_enabled("anna") == bool(answer)

    assert site.compare("--yes") == [("disable_user", "ben")], "rejoin: the undone mistake was repeated"
    assert "user disabled: ben, by script" in site.said.out
    assert "anna" not in site.said.out


def test_a_node_that_was_behind_offers_nothing(site):
    site.keep_node()
    site.commit(AddUser("nia"))
    site.add_hardware("nia")
    site.set_secret(b"second")
    site.mark()
    site.recover()
    assert site.compare("--yes", "--json") == []
    assert json.loads(site.said.out)["revocations"] == []


def test_each_offer_has_its_call_and_none_deletes(site):
    serial = site.state.read(TOKENS, site.hardware["jon"].encode()).serial
    site.set_secret(b"second")
    site.set_pin("kim")
    site.split(
        DeleteUser("lea"),
        DeleteToken(site.hardware["ida"]),
        UnassignToken(serial),
        BlockUser("ida", YEAR_S, "fraud"),
        ReportLost("kim"),
        SetUserRole("jon", None),
        RevokeClient("ida"),
        RevokeApiKey("jon"),
    )
    assert sorted(site.compare("--yes", "--json")) == [
        ("block_user", "ida"),
        ("disable_token", site.hardware["ida"]),
        ("disable_user", "lea"),
        ("report_lost", "kim"),
        ("revoke_api_key", "jon"),
        ("revoke_client", "ida"),
        ("set_secret", "gateway"),
        ("set_user_role", "jon"),
        ("unassign_token", serial),
    ], "rejoin: other calls"
    assert site.calls.set_secret.await_args.kwargs["value"] == b"second"
    assert set(site.calls.report_lost.await_args.kwargs["keep"]) == {site.hardware["kim"], "backup_phone"}
    rows = json.loads(site.said.out)["revocations"]
    assert ("pin_changed", "kim") in {(row["kind"], row["subject"]) for row in rows if not row["offered"]}


def test_nothing_overrides_what_the_site_has_changed_since(site):
    site.commit(DisableUser("anna"))
    site.mark()
    site.clock.seconds += 600  # so that the old side's secret is not the older one
    site.set_secret(b"of the old side")
    site.split(DisableUser("ben"), DisableUser("ida"), DisableUser("jon"), DisableUser("kim"))
    site.commit(EnableUser("anna"))
    site.set_secret(b"of the site")
    site.commit(DeleteUser("ida"))
    site.commit(AddUser("ida"))
    index = site.state.position.index + 100
    for kind, name in (
        ("user_enabled", "ben"),
        ("user_enabled", "jo"),
        ("user_renamed", "jo"),
        ("user_renamed", "jon"),
    ):
        site.trail.append(AuditEvent(kind=kind, user_id=name, index=index, at_ms=site.now_ms))
    assert site.compare("--yes") == [("disable_user", "kim")], "rejoin: a change of the site was overridden"


def test_the_old_sides_own_events_are_no_change_of_the_site(site):
    site.commit(DisableUser("ben"))
    site.commit(EnableUser("ben"))
    at = site.state.position
    site.trail.append(AuditEvent(kind="user_enabled", user_id="ben", index=at.index, at_ms=at.stamp_ms))
    site.split(DisableUser("ben"))
    assert site.compare("--yes") == [("disable_user", "ben")]


def test_a_terminal_chooses_by_caller_even_after_another_failover(site, monkeypatch):
    site.commit(DisableUser("anna"), SCRIPT)
    site.split(DisableUser("ben"))
    site.work()
    site.take_new_machine()
    site.fail_over_from(site.life, site.state.position.index, words=("--only-this-source",))
    assert site.compare() == []
    monkeypatch.setattr(offer_question, "is_interactive", lambda: True)
    monkeypatch.setattr(offer_question, "ask_to_confirm", lambda question, **_: "script" not in question)
    assert site.compare() == [("disable_user", "ben")]


@pytest.mark.parametrize("how", ["restore", "failover"])
def test_yes_leaves_many_revocations_that_a_restore_may_have_undone_unread(site, how):
    names = [f"many-{number}" for number in range(11)]
    for name in names:
        site.commit(AddUser(name))
    site.mark()
    for name in names:
        site.commit(DeleteUser(name), SCRIPT)
    site.keep_node()
    site.recover(how)
    assert len(site.compare("--yes")) == {"restore": 0, "failover": 11}[how]
    assert ("--yes repeats none" in site.said.err) == (how == "restore")
