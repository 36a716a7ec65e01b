"""--stopped-at ends the wait of time-based tokens, unless anything shows that the old site has run since."""

import os
import re

import pytest

from cluster.state.core.results import Decision
from cluster.state.sign_in.commands import Verify
from cluster.state.tokens.commands import AddToken
from cluster.state.tokens.records import TOKENS, TokenType
from datastore.keys import new_kek
from factors.otp import code_at, step_at
from tests.recovery.restored_site import RestoredSite
from tools.failover import taking_over
from tools.restore import old_site, restore_notice
from tools.times import moment
from watchword.v1.cluster_pb2 import GetStatusResponse


class Site(RestoredSite):
    def set_up(self):
        super().set_up()
        command = AddToken("erin", TokenType.TOTP, secret=os.urandom(20))
        self.app = self.commit(command, generated=os.urandom(30)).value.encode()

    def show_code(self):
        return code_at(self.state.read(TOKENS, self.app).otp, step_at(self.now_ms, 30))

    def accepts(self, code):
        return self.commit(Verify("erin", code), "client/vpn").decision is Decision.ACCEPT

    def stop(self, seconds):
        """Stop the site, let this time pass on another machine, and return the option that says so."""
        self.work()
        stopped_ms = self.now_ms
        self.leave()
        self.take_new_machine()
        self.clock.seconds += seconds - (self.now_ms - stopped_ms) / 1000
        return "--stopped-at", moment(stopped_ms)

    def recover(self, how, *words):
        if how == "failover":
            return self.fail_over_from(self.life, self.state.position.index, words=words)
        return self.restore(self.share, *words)

    def print_dry_run(self, *words):
        code, said = self.run_recovery(
            ["restore", str(self.share), "--dry-run", "--kek", str(self.write_key(self.ring.kek)), *words]
        )
        assert code == 0, said
        return " ".join((said.out + said.err).split())


@pytest.fixture
def site(tmp_path, monkeypatch, capsys):
    return Site(tmp_path, monkeypatch, capsys)


def assert_is_ignored(site, report, why):
    assert not site.accepts(site.show_code()), "stated stop: it was believed against the evidence"
    assert (report["stopped_at"], report["totp_wait_seconds"] >= 60) == (None, True)
    assert f"--stopped-at is ignored, because {why}" in str(report["warnings"])


@pytest.mark.parametrize("how", ["restore", "failover"])
def test_apps_work_at_once_three_minutes_after_a_stated_stop(site, how):
    stop = site.stop(180)
    report = site.recover(how, *stop)
    assert site.accepts(site.show_code())
    assert (moment(report["stopped_at"]), report["totp_wait_seconds"], report["warnings"]) == (stop[1], 0, [])


@pytest.mark.parametrize("how", ["restore", "failover"])
def test_old_data_alone_is_not_taken_for_a_stop(site, how):
    site.stop(3600)
    report = site.recover(how)
    assert not site.accepts(site.show_code()), "stated stop: it was inferred"
    assert (report["stopped_at"], report["totp_wait_seconds"] >= 60) == (None, True)


def test_a_stop_that_was_stated_a_minute_too_early_reopens_no_code(site):
    stop = site.stop(59)
    used_where_no_file_shows_it = site.show_code()
    assert site.restore(site.share, *stop)["stopped_at"]
    assert not site.accepts(used_where_no_file_shows_it), "stated stop: a used code works again"


@pytest.mark.parametrize("source", ["latest", "earlier time", "earlier file", "other keys"])
def test_later_data_overrides_the_statement(site, source):
    site.take_copies()
    earlier = moment(site.now_ms + 1000)
    site.wait(600)
    if source == "other keys":
        site.keks = [new_kek(os.urandom)]
    site.stop(180)
    if source in {"latest", "earlier time"}:
        words = (site.share, "--at", earlier) if source == "earlier time" else (site.share,)
    else:
        words = (site.copies[-1], "--only-this-source")
    report = site.restore(*words, "--stopped-at", earlier, keks=site.keks)
    assert_is_ignored(site, report, "the old site was still running at")


def test_an_incarnation_that_cannot_be_read_overrides_the_statement(site):
    stop = site.stop(180)
    (site.share / f"2-deadbeef-{1:016}-{2:016}.archive").touch()
    report = site.restore(site.copies[0], "--only-this-source", *stop)
    assert_is_ignored(site, report, "a later incarnation can't be read")


@pytest.mark.parametrize("how", ["restore", "failover"])
def test_a_former_node_that_answers_overrides_the_statement(site, monkeypatch, how):
    async def ask_for_statuses(_place, _session):
        return [GetStatusResponse(node={"id": "node-2"})]

    monkeypatch.setattr(taking_over, "_ask_for_statuses", ask_for_statuses)
    monkeypatch.setattr(old_site, "find_quorum", lambda _prepared: "node-2:7470")
    monkeypatch.setattr(restore_notice, "system_wall_ms", site.clock.wall_ms)
    assert_is_ignored(site, site.recover(how, *site.stop(180)), "the old site was still running at")


def test_the_dry_run_suggests_the_option_with_its_risk_and_shows_its_effect(site):
    stop = site.stop(180)
    suggested = site.print_dry_run()
    assert "add --stopped-at TIME" in suggested
    assert "If that is false, a code that the old site accepted" in suggested
    stated = site.print_dry_run(*stop)
    assert f"stopped at {stop[1]}. Time-based tokens work at once." in stated
    assert "add --stopped-at" not in stated


@pytest.mark.parametrize("option", ["--trial", "--although-running", "--after-break-in"])
def test_it_is_refused_where_the_old_site_may_be_running(site, option):
    code, said = site.run_recovery(["restore", "--kit", "kit", option, "--stopped-at", moment(site.now_ms)])
    assert (code, "--stopped-at" in said.err) == (2, True)


def test_a_drill_prints_the_wait_of_apps_beside_its_recovery_time(site, monkeypatch):
    monkeypatch.setattr("tools.drill.run.check_site", lambda _state: None)  # this site's needs are made up
    site.take_copies()
    code, said = site.run_recovery(
        ["drill", "--from", str(site.copies[-1]), "--kek", str(site.write_key(site.ring.kek))]
    )
    assert code == 0, said
    wait = re.search(r"Recovery time: .*\nAuthenticator apps wait (\d+) s longer, unless .* --stopped-at", said.out)
    assert wait, said.out
    assert int(wait[1]) <= 90
