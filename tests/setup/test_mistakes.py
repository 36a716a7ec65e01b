"""`setup` forgives mistakes: it can be interrupted, skipped, corrected and started over."""

import asyncio
import signal
import subprocess
from contextlib import closing, redirect_stdout

import pytest

from agent.machine.host import NODE, Host
from connectors.mail import configuration
from connectors.mail.access_tokens import AccessTokens
from tests.setup.questions import WEB, complaints
from tests.support.directory import examples, samba
from tests.support.directory.hidden import COMPATIBLE
from tests.support.directory.servers import modification
from tests.support.mail.relay import relay
from tests.support.setup.hosts import Terminal
from tools.install import ask_mail, draft, join, starting

__all__ = ["relay"]  # fixtures

NOTHING_ELSE = ["", "", "", "none", ""]


@pytest.fixture
def ctrl_c():
    """A function that presses Ctrl-C within a blocking call, and fails if the call would go on."""

    def press(*_, **__):
        signal.raise_signal(signal.SIGINT)
        pytest.fail("the call goes on after Ctrl-C")

    before = signal.signal(signal.SIGINT, signal.default_int_handler)  # it is ignored in background jobs
    yield press
    signal.signal(signal.SIGINT, before)


def test_ctrl_c_at_a_question_ends_setup_at_once(new_host, monkeypatch, ctrl_c):
    monkeypatch.setattr(Terminal, "readline", ctrl_c)
    done = new_host().run("setup", typed=[])
    assert (done.code, "run `watchword setup` again" in done.stderr) == (130, True)


@pytest.mark.parametrize("waits_for_systemd", [True, False])
def test_ctrl_c_during_join_is_no_failure(new_host, monkeypatch, ctrl_c, waits_for_systemd):
    async def joining(host, *_):
        if waits_for_systemd:
            Host.systemctl(host, "enable", "--now", NODE)
        signal.raise_signal(signal.SIGINT)
        await asyncio.Event().wait()

    host = new_host()
    monkeypatch.setattr(subprocess, "run", ctrl_c)
    monkeypatch.setattr(join, "join", joining)
    done = host.run("join", "127.0.0.1", "code")
    assert (done.code, done.stderr.strip()) == (130, "Interrupted. To continue, run `watchword join` again.")


def test_a_topic_can_be_skipped_after_a_wrong_answer(new_host, relay):
    host = new_host()
    typed = [*WEB, "http://wrong", "", relay[0], "", "", "no address", "skip", "wrong", "", "/etc", "skip", ""]
    done = host.run("setup", typed=typed)
    assert (len(complaints(done)), done.stderr.count(": skipped")) == (4, 5), done.stderr
    assert draft.load(host).tables.keys() == {"organization", "web", "portal", "console"}


def test_an_interrupted_setup_shows_its_answers_and_can_start_over(new_host):
    host = new_host()
    host.run("setup", typed=["mfa.corp.exmaple", *WEB[1:]])
    assert "run `watchword setup`" in host.run("setup", "web", typed=[]).stderr
    assert "https://mfa.corp.exmaple" in host.run("setup", typed=["what?", "new", *WEB]).stderr
    assert draft.load(host).tables["web"]["address"] == "https://mfa.example.org"


def test_nothing_is_created_before_the_summary_is_confirmed(new_host):
    host = new_host()
    changes = ["7", "1", "mfa.example.org", "", "", "", "", "0", "1", "4", "192.0.2.10"]
    done = host.run("setup", typed=["mfa.corp.exmaple", *WEB[1:], *NOTHING_ELSE, *changes])
    last = " ".join(done.stderr.rpartition("Summary")[2].split())
    assert [each for each in ("mfa.example.org", "Example Ltd", "only machine", "192.0.2.10") if each not in last] == []
    assert (done.code, host.is_member, host.etc.exists()) == (130, False, False)


@pytest.mark.long
@pytest.mark.timeout(400)
def test_a_site_of_one_machine_gets_no_join_code(new_host):
    done = new_host().run("setup", typed=[*WEB[:-2], "1", *NOTHING_ELSE, ""])
    assert (done.code, "With one machine" in done.stdout, "watchword join" in done.stdout) == (0, True, False), done


def test_the_join_code_is_not_broken_at_80_columns(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    with redirect_stdout(Terminal()):
        lines = starting.join_lines(f"watchword join vpn-1.corp.example {'c' * 53}")
    assert lines[1:] == ["  watchword join vpn-1.corp.example \\", f"    {'c' * 53}"]


def test_a_relay_without_tls_needs_consent_and_gets_no_password(new_host, relay, monkeypatch):
    for module in (ask_mail, configuration):
        monkeypatch.setattr(module, "is_this_machine", lambda _: False)
    host, (address, logins) = new_host(), relay
    answers = f'[gateway]\naddress = "ends here"\n[mail]\nserver = "{address}"\n'
    assert "mail.allow_plain" in host.set_up(answers).stderr, "TLS was dropped without consent"
    refused = host.set_up(f'{answers}allow_plain = true\nuser = "mfa"\npassword = "secret"')
    assert (logins, "a login needs TLS" in refused.stderr) == ([], True), "a password was sent without TLS"
    host.run("setup", typed=[*WEB, "", address, "yes", "", ""])
    assert draft.load(host).tables["mail"]["server"].items() >= {"tls": "none", "allow_plain": True}.items()


def test_the_alert_address_goes_with_the_mail_server(new_host, relay):
    host = new_host()
    done = host.run("setup", typed=[*WEB, "", relay[0], "", "", "it@example.org", "", "none", ""])
    assert (complaints(done), draft.load(host).tables["alerts"]) == ([], {"to": ["it@example.org"]})
    host.run("setup", typed=["", "3", ""])
    assert draft.load(host).tables.keys().isdisjoint({"mail", "alerts"})


def test_microsoft_365_is_set_up_with_oauth(new_host, relay, monkeypatch):
    async def token(_):
        return "a-token"

    monkeypatch.setattr(ask_mail, "MICROSOFT", "127.0.0.1")
    monkeypatch.setattr(AccessTokens, "current", token)
    host, (address, logins) = new_host(), relay
    host.run("setup", typed=[*WEB, "", address, "a-tenant", "a-client", "a-secret", "MFA <mfa@example.org>", ""])
    kept = draft.load(host)
    assert logins == [b"user=mfa@example.org\1auth=Bearer a-token\1\1"]
    assert kept.tables["mail"]["server"]["oauth"].items() >= {"tenant": "a-tenant", "client_id": "a-client"}.items()
    assert kept.used_secrets() == {"mail-client": b"a-secret"}


@pytest.mark.long
@pytest.mark.timeout(300)
def test_protected_users_and_a_missing_right_are_explained(new_host, tmp_path):
    host = new_host()
    with closing(samba.Domain(tmp_path / "dc", examples.domain_entries())) as domain:
        domain.change(modification(f"CN=Protected Users,CN=Users,{samba.BASE}", "member", f"CN=Anna,{examples.STAFF}"))
        directory = [domain.url, domain.ca_file, samba.READER, samba.READER_PASSWORD, "VPN"]
        done = host.run("setup", typed=[*WEB, *directory, "yes", "", "192.0.2.10", "none", "anna", "6", "dora"])
        assert done.stderr.count("Protected Users") == done.stderr.count("anna@example.test is in the group") == 1
        assert draft.load(host).tables["directory"]["change_passwords"] is True
        assert "anna" not in str(draft.load(host).tables)

        domain.change(modification(COMPATIBLE, "member"))
        done = host.run("setup", typed=["", "2", *directory, "skip", "192.0.2.10", ""])
    assert "Read all properties" in complaints(done)[0]
    kept = draft.load(host)
    assert (kept.administrator, kept.used_secrets().keys()) == ("", {"vpn"})
