"""With default settings, a healthy site sends nothing but heartbeats and the reminders that the manual lists."""

import asyncio
import re
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding

from cluster.services.limits import CLIENT_LIFETIME_MS
from cluster.services.problems import services
from factors.otp import Algorithm, Otp, code_at
from tests.site.simulated_site import DAY_S, SimulatedSite
from tests.support.state.fixtures import FRONTEND, START_MS
from watchword.v1.administration_pb2 import TOKEN_TYPE_TOTP

HOUR_S = 3600
MANUAL = (Path(__file__).parents[2] / "docs/monitoring.md").read_text()
DAYS_BEFORE = {name: int(days) for name, days in re.findall(r"^\| `(\w+)` \| (\d+) days before", MANUAL, re.M)}


def certificate(left_s):
    """A certificate for one year, of which this much is left when the simulation begins."""
    key, name = Ed25519PrivateKey.generate(), x509.Name.from_rfc4514_string("CN=mfa.example.org")
    ends = datetime.fromtimestamp(START_MS / 1000 + left_s, UTC)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, ends - timedelta(days=365), ends)
    return builder.sign(key, None).public_bytes(Encoding.PEM)


def new_site(monkeypatch):
    return SimulatedSite(monkeypatch, certificate(365 * DAY_S), START_MS + CLIENT_LIFETIME_MS)


async def sign_in_every_hour(site, decisions):
    secret, gateway = bytes(range(20)), site.client(FRONTEND)
    await site.operator.add_user("anna")
    await site.operator.add_token("anna", TOKEN_TYPE_TOTP, secret=secret)
    while True:
        code = code_at(Otp(secret, Algorithm.SHA1, 6), site.clock.wall_ms() // 30_000)
        decisions.append((await gateway.verify("anna", code)).accepted)
        await asyncio.sleep(HOUR_S)


@pytest.mark.parametrize("hours", [2, pytest.param(31 * 24, marks=[pytest.mark.long, pytest.mark.timeout(3600)])])
def test_a_healthy_site_is_quiet(monkeypatch, hours):
    site, decisions = new_site(monkeypatch), []
    site.run(hours * HOUR_S, sign_in_every_hour(site, decisions))
    assert (site.problems, site.alerts) == (set(), [])
    assert max(after - before for before, after in pairwise((0, *site.heartbeats, hours * HOUR_S))) < 120
    assert decisions.count(True) == len(decisions) >= hours
    assert site.synchronizations >= hours * 11
    assert site.node.backups.status().backups_written >= hours * 0.9


def test_a_false_alarm_would_be_noticed(monkeypatch):
    monkeypatch.setattr(services, "_pause_ms", lambda _: 0)
    site = new_site(monkeypatch)
    site.run(600)
    assert [each[1:] for each in site.alerts[:2]] == [("problem", "connector_away"), ("resolved", "connector_away")]


def test_a_reminder_comes_once_and_when_the_manual_says(monkeypatch):
    due_s = {"web_certificate_expiring": 600, "kit_expiring": 1200}
    web_s, kit_s = (DAYS_BEFORE[name] * DAY_S + at_s for name, at_s in due_s.items())
    site = SimulatedSite(monkeypatch, certificate(web_s), START_MS + kit_s * 1000)
    site.run(2000)
    assert [name for _, _, name in site.alerts] == [*due_s]
    assert all(due_s[name] < at_s < due_s[name] + 600 for at_s, _, name in site.alerts)
