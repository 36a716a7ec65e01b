"""Whatever the later site file lacks stays removed after a restore."""

import json
import os

import pytest
from msgspec import msgpack

from cluster.services.site.file_facts import tables_in
from cluster.services.site.stored_file import read_facts, site_file
from cluster.state.core.parts import content_of
from cluster.state.site import applications, revisions
from cluster.state.site.commands import ActivateSite, RemoveSecret, SetSecret
from cluster.state.site.records import NEEDS, SECRETS
from datastore.recipients import new_recovery_key, recipient_text
from frontends.site.services import validate_site_file
from tests.recovery.managed_site import KEEP, UNDO_SCRIPT, callers_of
from tests.recovery.revoking_site import OPERATOR, SCRIPT, RevokingSite
from tools.site.changes import needs_for

VPN = '# The partner\n[applications.vpn]\nkind = "radius"\naddresses = ["192.0.2.1"]\nsecret = "secret:vpn"\n'
WIFI = '# Our own\n[applications.wifi]\nkind = "radius"\naddresses = ["192.0.2.2"]\nsecret = "secret:wifi"\n'
SYSLOG = '[syslog]\nserver = "siem.example.org"\n'
MAIL = '[mail]\nsender = "mfa@example.org"\n'
MAIL += '[mail.server]\nhost = "old.example.org"\nuser = "a"\npassword = "secret:smtp"\n'


class Site(RevokingSite):
    def apply(self, *tables, client=OPERATOR):
        text = "\n".join((f'[backups]\ndirectory = "{self.share}"', *tables))
        needs = needs_for(text, validate_site_file(text.encode()))
        for name in json.loads(needs)["uses"]:
            if self.state.read(SECRETS, name.encode()) is None:
                self.store(name, b"generated")
        parts = map(self.upload, (text.encode(), needs))
        facts = msgpack.encode(read_facts(text.encode()))
        self.commit(ActivateSite(revisions.head_of(self.state).revision, *parts), client, facts)

    def store(self, name, value, client=OPERATOR):
        present = self.state.read(SECRETS, name.encode())
        self.commit(SetSecret(name, self.upload(value), present.version if present else 0), client)

    def value_of(self, name):
        return content_of(self.state, self.state.read(SECRETS, name.encode()).parts)

    @property
    def tables(self):
        return tables_in(site_file(self.state))


@pytest.fixture
def site(tmp_path, monkeypatch, capsys):
    site = Site(tmp_path, monkeypatch, capsys)
    for name in ("vpn", "wifi", "smtp"):
        site.store(name, b"first")
    return site


@pytest.mark.parametrize("answer", [(KEEP,), UNDO_SCRIPT])
def test_applications_recipients_and_destinations_stay_removed(site, answer):
    lost, kept = (recipient_text(new_recovery_key(os.urandom).recipient) for _ in range(2))
    site.apply(f'recipients = ["{lost}", "{kept}"]', VPN, WIFI, SYSLOG)
    before = site.tables
    site.mark()
    site.apply(f'recipients = ["{kept}"]', WIFI, client=SCRIPT)
    later = site.tables

    report = site.go_back(*answer)

    assert not report["warnings"]
    assert callers_of(report["kept_revocations"] + report["undone_revocations"]) == {
        ("script", "application_removed", "vpn"),
        ("script", "recipient_removed", lost),
        ("script", "destination_removed", "syslog"),
    }
    assert site.tables == (before if answer == UNDO_SCRIPT else later)
    if answer != UNDO_SCRIPT:
        assert [*applications.index_of(site.state).editable] == ["wifi"]
        assert (site.state.keys(NEEDS), site.state.read(SECRETS, b"vpn")) == ([b"backups", b"radius"], None)
        assert b"# Our own" in site_file(site.state)


def test_the_removal_of_the_last_recipient_is_a_warning(site):
    site.apply(f'recipients = ["{recipient_text(new_recovery_key(os.urandom).recipient)}"]')
    site.mark()
    site.apply()
    assert "no recovery key opens new backups" in str(site.go_back()["warnings"])


def test_a_replaced_server_comes_with_its_password(site):
    site.apply(MAIL)
    site.mark()
    site.store("smtp", b"second")
    site.apply(MAIL.replace("old.", "new."))
    assert site.go_back() is None
    report = site.restore(site.share, "--index", site.point, KEEP)
    assert (site.tables["mail"]["server"]["host"], site.value_of("smtp")) == ("new.example.org", b"second")
    assert not report["warnings"]


def test_a_password_is_not_kept_for_other_options(site):
    site.apply(MAIL)
    site.mark()
    site.store("smtp", b"second")
    site.apply(MAIL.replace('"a"', '"b"'))
    report = site.go_back(KEEP)
    assert site.value_of("smtp") == b"first"
    assert "the secret smtp has its earlier value" in str(report["warnings"])


def test_the_secret_of_an_application_stays_replaced_under_another_name(site):
    site.apply(VPN)
    site.mark()
    site.store("other", b"second")
    site.apply(VPN.replace("secret:vpn", "secret:other"))
    site.commit(RemoveSecret("vpn"))
    site.go_back(KEEP)
    assert site.value_of("vpn") == b"second"
