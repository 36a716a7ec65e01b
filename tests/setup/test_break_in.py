"""`restore --kit --after-break-in`, with real nodes and agents."""

import shutil
import socket
from contextlib import suppress

import pytest

from agent.machine.host import AGENT, NODE
from tests.support.end_to_end.running import wait_for
from tests.support.setup.gateway import CODES, add_bob, is_accepted, with_gateway

WRONG_KEY = 3


@pytest.mark.parametrize(
    ("words", "problem"),
    [
        (("--dir", "new"), "needs the recovery kit"),
        (("--kit", "kit", "--trial"), "a rehearsal replaces no keys"),
        (("--kit", "kit", "--unsafe-keep-one-time-codes"), "the intruder may have issued"),
    ],
)
def test_options_that_would_keep_the_intruder_in_are_refused(new_host, words, problem):
    done = new_host().run("restore", "backups", "--after-break-in", *words)
    assert (done.code, problem in done.stderr) == (2, True), done.stderr


@pytest.fixture
def siem():
    with socket.create_server(("127.0.0.1", 0), backlog=100) as server:
        server.setblocking(False)
        yield server


def was_called(server):
    """Whether a connection has arrived since the last call."""
    count = 0
    with suppress(BlockingIOError):
        while True:
            server.accept()[0].close()
            count += 1
    return count > 0


def edit(host, change):
    (file := host.root / "site.toml").write_text(change(host.run("site", "show").stdout))
    assert host.run("site", "apply", file, "--json").document["changed"]


def problems(host):
    return {each["id"] for each in host.run("status", "--json").document["problems"]}


@pytest.mark.long
@pytest.mark.timeout(900)
def test_the_intruder_loses_every_key_even_if_the_command_is_interrupted(new_host, siem, tmp_path):
    old, share, loot = new_host(), tmp_path / "share", tmp_path / "loot"
    made = old.set_up(with_gateway(tmp_path)).document
    add_bob(old)
    assert old.run("kit", "open", old.kit, "--out", loot, stdin=made["passphrase"]).code == 0
    (loot / "planted").mkdir()
    planted = old.run("key", "recovery-pair", "--out", loot / "planted", "--json").document["recipient"]
    syslog = f'[syslog]\nserver = "127.0.0.1:{siem.getsockname()[1]}"\n[settings]'
    edit(old, lambda text: text.replace("recipients = [", f'recipients = ["{planted}",').replace("[settings]", syslog))
    revision = old.run("site", "show", "--json").document["revision"]
    assert old.run("client", "add", "backdoor", "--role", "operator", "--out", loot / "backdoor").code == 0
    assert old.run("api-key", "add", "script", "--role", "operator").code == 0
    wait_for(lambda: was_called(siem), "the planted server to be used")
    old.stop()
    was_called(siem)
    earlier = {*share.glob("*.backup")}

    new = new_host("vpn-9")
    shutil.copy(old.kit, new.kit)
    restore = ("restore", "--kit", new.kit, share, "--json")
    for unit in (NODE, AGENT):
        new.failing.add(unit)
        assert new.run(*restore, "--after-break-in", stdin=made["passphrase"]).code == 130
        new.failing.clear()
        assert "`watchword restore --after-break-in` was interrupted" in new.run(*restore).stderr
    done = new.run(*restore, "--after-break-in").document

    report = done["break_in"]
    assert report["removed_machines"] == [{"name": old.name(), "services": None}]
    assert (planted in report["removed_recipients"], report["revoked_api_keys"]) == (True, ["script"])
    assert report["clients"] == [{"name": "backdoor", "roles": ["operator"]}]
    assert [(each["user"], each["role"]) for each in report["staff"]] == [("anna", "operator")]
    assert "RADIUS servers" in done["address_changes"][0]
    assert is_accepted(new, made["gateway"]["secret"], CODES[22])
    assert [each["name"] for each in new.run("machine", "list", "--json").document["machines"]] == ["vpn-9"]
    assert ("syslog" in done["services"], "destination_unconfirmed:syslog" in problems(new)) == (False, True)

    assert "break_in" in problems(new)
    assert new.run("break-in", "status", "--json").document["next"] == "watchword break-in confirm staff"

    wait_for(lambda: {*share.glob("*.backup")} - earlier, "the first backup")
    first = min({*share.glob("*.backup")} - earlier)
    assert new.run("kit", "open", new.kit, "--out", tmp_path / "new", stdin=done["passphrase"]).code == 0
    for name in ("kek.key", "recovery.key"):
        assert new.run("backup", "verify", first, "--kek", tmp_path / "new" / name).code == 0
    for key in (old.etc / "kek.key", loot / "recovery.key", loot / "planted/recovery.key"):
        assert new.run("backup", "verify", first, "--kek", key).code == WRONG_KEY, "the intruder reads new backups"

    for profile in (loot / "client.toml", loot / "backdoor/client.toml"):
        profile.write_text(profile.read_text().replace(f":{old.port}", f":{new.port}"))
        shutil.copy(new.node / "ca.pem", profile.with_name("ca.pem"))
        refused = new.run("user", "list", "--profile", profile)
        assert f"no connection to 127.0.0.1:{new.port}" in refused.stderr, "the intruder reaches a node"

    (former,) = new.kit.parent.glob(f"{new.kit.name}.before-*")
    assert former.read_bytes() == old.kit.read_bytes()
    assert "before a break-in" in new.run("kit", "create", "--from", former, stdin=made["passphrase"]).stderr
    assert new.run("site", "revert", revision).code == 0
    assert planted not in new.run("site", "show").stdout
    assert "destination_unconfirmed:syslog" in problems(new)
    assert not was_called(siem), "the intruder gets events"
    edit(new, lambda text: text.replace("confirmed = false", "confirmed = true"))
    assert "destination_unconfirmed:syslog" not in problems(new)
    wait_for(lambda: was_called(siem), "the confirmed server to be used")
    assert new.run("client", "add", "backdoor", "--role", "auditor", "--out", tmp_path / "again").code == 0
