"""Alerts at a real Postfix and an HTTP server on loopback, also from a site of three machines."""

import json
import re
import threading
import time
import tomllib
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from agent.program_files import OPTIONS_FILE
from connectors.alerts.channels import Result
from connectors.alerts.messages import HEADINGS, Alert, alert_of, message_of, webhook_body
from connectors.errors import ConfigurationError
from tests.support.end_to_end.running import wait_for
from tests.support.mail.postfix import PASSWORD, USER, Postfix
from tests.support.site.documents import changed, delivery, file_of, loaded, plans, refusal
from tests.support.site.machines import Site
from tools.main import run
from watchword.v1.events_pb2 import AuditEvent

NAME = 'x"}\r\nBcc: a@example.org\n\nResolved\u2028<b>b</b> <!channel> @all [a](https://a.example) *b* _c_ {subject}'


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.bodies.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.do_GET()

    def do_GET(self):
        self.send_response(self.server.status if self.path == "/right" else 404)
        self.send_header("Retry-After", self.server.retry_after)
        self.end_headers()

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def postfix():
    server = Postfix("it", "test", "site")
    yield server
    server.close()


@pytest.fixture
def receiver():
    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        server.bodies, server.url = [], f"http://127.0.0.1:{server.server_port}"
        server.status, server.retry_after = 202, ""
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield server
        server.shutdown()


def site_of(postfix, receiver, *names, **options):
    """The tables and the secrets."""
    server = {
        "host": "127.0.0.1",
        "port": postfix.ports["starttls"],
        "ca_file": "secret:ca",
        "user": USER,
        "password": "secret:smtp",
    }
    alerts = {"to": [f"{each}@example.org" for each in names], "webhook": "secret:hook", **options}
    secrets = {"ca": postfix.ca_file.read_text(), "smtp": PASSWORD, "hook": f"{receiver.url}/right"}
    return {"mail": {"sender": "watchword@example.org", "server": server}, "alerts": alerts}, secrets


def configured(folder, tables, secrets):
    values = {name: value.encode() for name, value in secrets.items()}
    return loaded(plans(delivery(tables, ["alerts"], **values))["alerts"], folder)


async def test_a_name_with_markup_and_line_breaks_stays_text(postfix, receiver, tmp_path):
    message = message_of([alert_of(AuditEvent(kind="user_locked", user_id=NAME))], "Example", "vpn-1")
    for site in (site_of(postfix, receiver, "it"), site_of(postfix, receiver, webhook_body='{"card": ["{text}"]}')):
        for channel in configured(tmp_path, *site).channels.values():
            assert await channel.send(message) == Result(has_arrived=True)
    (email,), (standard, custom) = postfix.arrived("it"), receiver.bodies
    assert (email["Subject"], email.get_content_type()) == ("Watchword at Example: User locked out (1)", "text/plain")
    assert [len(each.splitlines()) for each in (email.get_content(), standard["text"])] == [4, 4], "a name added lines"
    assert [each for each in ("<", "[", "*", "_c", "@all", "://") if each in standard["text"]] == [], "markup"
    assert (standard["alerts"][0]["user"], custom) == (NAME, {"card": [standard["text"]]})


async def test_a_webhook_says_whether_the_message_is_at_fault_and_how_long_to_wait(receiver, tmp_path):
    channel = configured(tmp_path, {"alerts": {"webhook": "secret:hook"}}, {"hook": f"{receiver.url}/right"}).channels
    answers = [(413, ""), (429, "120"), (503, formatdate(time.time() + 3600, usegmt=True)), (503, "soon"), (429, "²")]
    found = []
    for receiver.status, receiver.retry_after in answers:
        result = await channel["webhook"].send(message_of([Alert("test", "")], "", "vpn-1"))
        found.append((result.is_refused, round(result.pause_s / 120)))
    assert found == [(True, 0), (False, 1), (False, 30), (False, 0), (False, 0)]


@pytest.mark.parametrize("length", [60, 5_000])
def test_the_manuals_bodies_fit_chat_services_and_show_every_kind(length):
    manual = (Path(__file__).parents[3] / "docs" / "monitoring.md").read_text()
    discord, teams = (
        tomllib.loads(e)["webhook_body"] for e in re.findall(r"(?s)```toml\n(webhook_body.*?)```", manual)
    )
    alerts = [Alert(kind, f"{kind} ".ljust(length, "x")) for kind in HEADINGS for _ in range(20)]
    message = message_of(alerts, "o" * 256, "m" * 63)
    text = json.loads(webhook_body(message, discord))["content"]
    assert len(message.subject + text) <= 1_900
    assert [each for each in HEADINGS.values() if f"{each} (20)" not in text] == []
    assert json.loads(webhook_body(message, teams))["attachments"][0]["content"]["body"][1]["text"] == text


def test_the_test_alert_names_each_failure_but_no_url(postfix, receiver, tmp_path, capsys):
    tables, secrets = site_of(postfix, receiver, "unknown", "test", heartbeat="secret:beat")
    configured(tmp_path, tables, secrets | {"beat": f"{receiver.url}/private"})
    assert run(["alerts", "test", "--config", str(tmp_path / "alerts" / OPTIONS_FILE), "--json"]) == 1
    email, webhook, heartbeat = (each["error"] for each in json.loads(capsys.readouterr().out)["channels"])
    assert ("recipient 1: 550" in email, webhook, heartbeat) == (True, None, "it answers with HTTP 404")
    assert postfix.arrived("test")[0]["Subject"] == "Watchword: Test alert (1)"


@pytest.mark.parametrize("url", ["http://chat.example/private", "private", "https://chat.example:99999/private"])
def test_a_wrong_url_is_refused_and_not_repeated(url, tmp_path):
    with pytest.raises(ConfigurationError, match="not an https") as caught:
        configured(tmp_path, {"alerts": {"webhook": "secret:hook"}}, {"hook": url})
    assert "private" not in str(caught.value)


@pytest.mark.parametrize(
    ("changes", "said"),
    [
        ({"mail": None}, "[mail]"),
        ({"alerts": {}}, "at least one"),
        ({"alerts.webhook": "https://chat.example/private"}, "must name a secret"),
        ({"alerts.webhook_body": '{"text": {text}}'}, "must be JSON"),
    ],
)
def test_a_wrong_table_is_refused(changes, said):
    assert said in refusal(changed(changes))


@pytest.mark.long
@pytest.mark.timeout(900)
def test_a_site_sends_alerts_with_and_without_a_quorum(postfix, receiver, tmp_path, monkeypatch):
    def arrives(kind, name=""):
        def found():
            alerts = (each for body in receiver.bodies for each in body["alerts"])
            return [each for each in alerts if (each["kind"], each.get("name", "")) == (kind, name)]

        wait_for(found, f"the alert {kind} {name}", 240)
        wait_for(lambda: any(found()[0]["text"] in each.get_content() for each in postfix.box("site")), "its email")
        return found()

    tables, secrets = site_of(postfix, receiver, "site", collect_s=6, per_hour=120)
    with Site(tmp_path, 3) as site:
        for name, value in secrets.items():
            (tmp_path / "value").write_text(value)
            site.run("secret", "set", name, "--file", tmp_path / "value")
        applied = site.apply(file_of(tables).decode())
        assert applied.returncode == 0, applied.stderr
        monkeypatch.setenv("WATCHWORD_AGENT_DIR", str(site.machines[0].agent_directory))
        site.run("alerts", "test")
        arrives("test")
        site.run("user", "add", "anna")
        site.run("bypass", "anna", "--reason", "lost phone")
        assert arrives("bypass_issued")[0]["user"] == "anna"
        for each in site.machines[:2]:
            each.stop()
        arrives("problem", "no_quorum")
        for each in site.machines[:2]:
            each.start_node()
        arrives("resolved", "no_quorum")
