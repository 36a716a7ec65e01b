"""`status --check` on installed machines, with real nodes and agents. tests/install repeats this with systemd."""

import json
import shutil

import httpx
import pytest

from agent.machine.host import AGENT, NODE
from tests.support.console.verdicts import console_verdict
from tests.support.end_to_end.running import wait_for
from tools.install.ask_services import prepare_folder
from watchword.errors import InvalidArgument


def until_failing(host, *expected):
    """Wait until exactly these problems fail the check, and return its exit code."""
    seen = []

    def matches():
        seen.append(host.run("status", "--check", "--json"))
        found = json.loads(seen[-1].stdout)["problems"]
        return {each["id"] for each in found if each["severity"] != "notice" and not each["acknowledged"]} == {
            *expected
        }

    try:
        wait_for(matches, f"the problems {expected}", 120)
    except BaseException as error:
        error.add_note(seen[-1].stdout)
        raise
    wait_for(lambda: console_verdict(host.profile) == seen[-1].code, "the same verdict in the console")
    return seen[-1].code


def drill(host, *words):
    return host.run("drill", *words, "--kek", host.etc / "kek.key")


async def test_a_mount_point_that_is_not_mounted_is_left_alone(new_host, tmp_path):
    host, point = new_host(), tmp_path / "share"
    point.mkdir(mode=0o711)
    (host.root / "etc").mkdir(exist_ok=True)
    (host.root / "etc/fstab").write_text(f"nas:/backups {point} nfs defaults\n")
    before = point.stat()
    for folder in (point, point / "watchword"):
        with pytest.raises(InvalidArgument, match="is not mounted"):
            await prepare_folder(host, str(folder))
    assert point.stat() == before


@pytest.mark.long
@pytest.mark.timeout(900)
def test_every_machine_shows_the_same_problems(new_host, tmp_path):
    hosts = first, second, third = [new_host(f"vpn-{number}") for number in (1, 2, 3)]
    share = tmp_path / "share"
    made = first.set_up(f'[backups]\nfolder = "{share}"').document
    wait_for(lambda: "notice [backups_not_shared@vpn-1]" in first.run("status").stderr, "the notice")
    assert until_failing(first, "kit_unverified") == 1  # whether the folder is shared shows when the others join
    assert first.run("kit", "verify", shutil.copy(first.kit, tmp_path / "kit"), stdin=made["passphrase"]).code == 0
    assert until_failing(first) == 0
    for each in (second, third):
        assert each.run(*made["join"].split()[1:]).code == 0
    assert [until_failing(each) for each in hosts] == [0] * 3

    (own_disk := tmp_path / "own").mkdir(mode=0o700)
    options = third.config.read_text()
    third.config.write_text(f'{options}\n[backups]\ndirectory = "{own_disk}"\n')
    assert [until_failing(each, "backups_not_shared@vpn-3") for each in hosts] == [1] * 3
    series = 'watchword_site_problems{machine="vpn-3",name="backups_not_shared",severity="warning"} 1'
    wait_for(lambda: series in httpx.get(f"http://127.0.0.1:{first.port + 2}/metrics").text, "another node's metric")
    assert first.run("acknowledge", "backups_not_shared@vpn-2").code == 1
    assert first.run("acknowledge", "backups_not_shared@vpn-3").code == 0
    assert until_failing(first) == 0
    assert first.run("acknowledge", "backups_not_shared@vpn-3", "--days", "0").code == 0
    third.config.write_text(options)

    newest = max(share.glob("*.backup"))
    good = newest.read_bytes()
    newest.write_bytes(good[:-40] + bytes(40))
    assert (drill(first, "--stored").code, drill(first, "--live").code) == (1, 0)
    assert until_failing(second, "drill_failed", f"backup_damaged:{newest.name}", "backups_lost") == 1
    newest.write_bytes(good)
    repeated = drill(first, "--stored")
    assert repeated.code == 0, repeated.stdout
    assert until_failing(second) == 0

    for each in (second, third):
        each.systemctl("stop", AGENT)  # otherwise it may or may not report its node before the quorum is lost
        each.systemctl("stop", NODE)
    of_machines = ("node_away@vpn-2", "machine_silent@vpn-2", "node_away@vpn-3", "machine_silent@vpn-3")
    assert until_failing(first, "no_quorum", *of_machines) == 2
