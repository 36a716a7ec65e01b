"""The console's pages on health and recovery, in Chromium, with the real nodes and backup folder of the demo."""

import json
import shlex
from contextlib import closing
from urllib.parse import urljoin

import pytest

from tests.support.end_to_end.running import Cluster, Process, wait_for
from tests.support.end_to_end.tour import console_page, demo_page, go_to
from tests.support.web.accessibility import LOOKS, examine, look
from tests.support.web.browsing import press


@pytest.mark.long
@pytest.mark.timeout(900)
def test_the_commands_work_and_the_verdicts_are_those_of_status(tmp_path):
    def run(*words):
        with closing(Process(*words, "--profile", str(cluster.directory / "client.toml"))) as process:
            return process.wait(180), process.output

    def run_shown(having):
        code, output = run(*shlex.split(console.locator(".command code", has_text=having).inner_text())[1:])
        assert code == 0, output

    def both_say(verdict, words, page="backups"):
        def is_shown():
            console.goto(urljoin(console.url, f"/console/{page}"))
            return words in console.inner_text("main") and console.locator(f"[data-verdict={verdict}]").count()

        wait_for(is_shown, f"{verdict} and {words}", 120)
        assert json.loads(run("status", "--check", "--json")[1])["verdict"] == verdict

    with closing(Cluster.start(tmp_path / "cluster", "--web", "--phones")) as cluster, demo_page(cluster) as demo:
        console, folder = console_page(demo), cluster.directory / "company" / "backups"
        both_say("OK", "no drill has tested them yet")
        before = {*folder.glob("*.backup")}
        press(console, "Back up now")
        console.get_by_text("is written and verified").wait_for()
        assert console.get_by_role("button", name="Back up now").is_disabled()
        press(console, "Show the command")
        run_shown("--at")
        run_shown("drill")
        both_say("OK", "The backups restore")
        examine(console, "console-backups-real")
        console.get_by_role("link", name="All drills, with what they have tested").click()
        assert all(each in console.inner_text("main") for each in ("passed", "stored", str(folder)))
        recovery_key = cluster.directory / "company" / "recovery.key"
        assert run("backup", "verify", str(max(folder.glob("*.backup"))), "--kek", str(recovery_key))[0] == 0
        console.goto(urljoin(console.url, "/console/application?name=sample-program"))
        assert all(each in console.inner_text("main") for each in (*cluster.profile.endpoints, "sample.customer"))
        examine(console, "console-program")
        console.goto(urljoin(console.url, "/console/reports?kind=exemptions"))
        examine(console, "console-exemptions")
        console.goto(urljoin(console.url, "/console/application/edit?kind=oidc"))
        look(console, "console-single-sign-on-switch", LOOKS)
        assert len({*folder.glob("*.backup")} - before) == 1
        press(demo, "Pause")

        moved = folder.rename(tmp_path / "moved")
        folder.touch()
        both_say("WARNING", "No restorable backup is known")
        look(console, "console-backups-folder-gone")
        folder.unlink()
        moved.rename(folder)
        both_say("OK", "The backups restore")

        press(demo, "Kill node-3")
        both_say("WARNING", "Nodes online: 2 of 3", "servers")
        examine(console, "console-nodes")
        press(demo, "Kill node-2")
        both_say("CRITICAL", "No user can sign in", "servers")
        for page in ("", "/person?user=dora", "/servers", "/backups"):
            console.goto(urljoin(console.url, f"/console{page}"))
            assert console.locator(".hindrance.fine, .note.done").count() == 0, page
        assert "No user can sign in" in console.locator(".hindrance").first.inner_text()
        go_to(console, "Dashboard")
        look(console, "console-dashboard-outage")
        press(demo, "Kill node-1")
        console.get_by_text("No answer since").wait_for()
