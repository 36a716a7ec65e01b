"""The demo's sample history and simulated passkey, and that neither reaches a production cluster."""

import os
from collections import Counter
from pathlib import Path

import pytest

from cluster.node.errors import DirectoryError
from cluster.node.events.addresses import key_of
from cluster.node.events.lines import address_of
from cluster.state.clients.records import ROLES
from cluster.state.core.commands import VERSION
from cluster.state.genesis import FIRST_SETTINGS
from cluster.state.invariants import find_violations
from cluster.state.mail.records import MAILS
from cluster.state.sign_in.records import TALLIES
from cluster.state.users.records import USERS
from datastore.files import RealFiles
from demo.files import open_or_make
from demo.samples.month import ADMINISTRATOR, DAY_MS, record_month
from demo.samples.recorder import Recorder
from demo.users import LOCKED_YESTERDAY
from frontends.errors import ConfigurationError
from frontends.site import services
from tests.support.console.fake import FakeConsoleCluster
from tests.support.end_to_end.running import free_ports
from tests.support.state.accounts import Accounts
from tests.support.state.fixtures import new_state
from tests.support.web.in_process import web
from watchword.errors import WatchwordError

NOW_MS = 1_800_000_000_000
MAILBOX = '[mailbox]\ndirectory = "mail"\ndemo_port = 7417\nsamples = true\n'


def test_the_sample_month_is_a_consistent_history() -> None:
    first = new_state(FIRST_SETTINGS, command_version=VERSION)
    past = record_month(first, NOW_MS, "localhost", "https://localhost:7418", os.urandom)
    state, sign_ins = past.final_state(), [each for each in past.lines if each.kind == "verify"]
    assert list(find_violations(state)) == []
    assert (state.count(USERS), state.count(MAILS), state.count(ROLES)) == (240, 0, first.count(ROLES))
    assert state.settings.self_notices == first.settings.self_notices
    assert state.position.stamp_ms < NOW_MS
    assert sum(state.read(TALLIES, key) for key in state.keys(TALLIES)) == len(sign_ins)
    assert {(NOW_MS - each.at_ms) // DAY_MS for each in sign_ins} >= set(range(30))
    assert {each.method for each in sign_ins} == {"", "CODE", "PASSKEY"}
    assert len({each.application for each in sign_ins}) > 4
    assert len({address_of(each, key_of(state)) for each in sign_ins}) > 50
    own = [each for each in sign_ins if each.pseudonym == state.pseudonyms.pseudonym_of(LOCKED_YESTERDAY)]
    assert (Counter(each.reason for each in own), own[0].at_ms) == ({"WRONG": 5, "ACCEPTED": 1}, NOW_MS - DAY_MS)
    (changed,) = (each for each in past.lines if each.kind == "rule_changed")
    assert changed.client == f"person/{state.pseudonyms.pseudonym_of(ADMINISTRATOR)}"


def test_no_existing_cluster_gets_sample_data(tmp_path: Path) -> None:
    def contents():
        return {each: each.read_bytes() for each in tmp_path.rglob("*") if each.is_file()}

    place = open_or_make(RealFiles(), tmp_path / "cluster", 1, free_ports())
    before = contents()
    assert not open_or_make(RealFiles(), place.path, None, None, samples=True).has_samples
    with pytest.raises(DirectoryError):  # as the folder of a production node
        open_or_make(RealFiles(), place.path / "node-1", None, None, samples=True)
    assert contents() == before
    with pytest.raises(ValueError, match="never run"):
        Recorder(Accounts().state, 0)


def test_the_demo_sign_in_cannot_be_switched_on_in_production(tmp_path: Path) -> None:
    with pytest.raises(WatchwordError, match="mailbox"):
        services.validate_site_file(MAILBOX.encode())
    with pytest.raises(ConfigurationError, match="is not this machine"):
        web(tmp_path, f"[console]\n{MAILBOX}", FakeConsoleCluster())
    site = web(tmp_path, "[console]\n", FakeConsoleCluster())
    assert site.client.get("/mailbox/passkey?answer=1").status_code == 404
    assert "demo" not in site.client.get("/console/sign-in").text
