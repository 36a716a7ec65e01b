"""The backups are on a share that refuses root, and cron adds manual ones. They vanish, and the site is restored.

The tests run in order.
"""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.install import domain, packages
from tests.install.gateway import ACCEPTED, Token
from tests.install.installation import KIT
from tests.install.machines import DOMAIN, Lab, wait_for
from tests.install.site.company import Company, new_company
from tests.install.terminal import from_manual, typed
from tests.support.squashing_share import squashing_share

WATCHWORD_UID, SKIPPED_CODES = 740, 20


@pytest.fixture(scope="module")
def export(lab: Lab) -> Iterator[Path]:
    """The folder on the file server."""
    with squashing_share(lab.folder / "export", lab.share / "backups", WATCHWORD_UID):
        yield lab.folder / "export"


@pytest.fixture(scope="module")
def company(lab: Lab, export: Path) -> Company:
    return new_company(lab, "cron")


def status_of(company: Company) -> dict:
    return json.loads(company.site.machines[0].run("watchword status --json"))


def test_cron_takes_manual_backups_and_the_site_stays_healthy(company: Company, export: Path) -> None:
    first, before = company.site.machines[0], {*export.glob("*.backup")}
    assert "Permission denied" in first.attempt("ls /mnt/backups").stderr
    first.run("echo '* * * * * root watchword backup create /mnt/backups' >/etc/cron.d/watchword")
    wait_for(lambda: status_of(company)["last_backup"], "the job", 300, pause_s=5)

    manual = min({*export.glob("*.backup")} - before)
    assert (manual.stat().st_uid, manual.stat().st_mode & 0o777) == (WATCHWORD_UID, 0o640)
    assert manual.name in first.run("watchword backup list /mnt/backups")
    first.run("systemctl start watchword-drill")
    first.run(f"watchword drill --kit /share/{KIT} --from /mnt/backups", company.site.passphrase)
    screen = typed(first, "stty columns 80; watchword status")
    (company.site.lab.folder / "status.screen").write_text(screen)
    assert [each for each in ("Healthy", "restorable period: 2", "last drill: passed") if each not in screen] == []


def test_deleting_all_backups_sends_an_alert_within_five_minutes(company: Company, export: Path) -> None:
    began_ms, snapshot = status_of(company)["recovery"]["period"]["from_ms"], export.with_name("snapshot")
    snapshot.mkdir()
    for each in (each for each in export.iterdir() if each.suffix in {".backup", ".archive", ".verified"}):
        each.rename(snapshot / each.name)

    wait_for(lambda: any("[backups_lost]" in each for each in company.alerts()), "the alert", 300, pause_s=2)
    assert "backups_lost" in company.site.machines[1].attempt("watchword status --check").stdout

    for each in snapshot.iterdir():
        each.rename(export / each.name)
    company.site.settle(3)
    assert status_of(company)["recovery"]["period"]["from_ms"] == began_ms


def test_a_rehearsal_on_renamed_files_fails(company: Company, export: Path) -> None:
    site, copy = company.site, company.site.lab.share / "copy"
    spare = site.install_on(domain.member(site.lab, "spare", 5), packages.built())
    copy.mkdir()
    shutil.copy(min(export.glob("*.backup"), key=lambda each: each.stat().st_mtime), copy)
    for each in export.glob("*.archive"):
        shutil.copy(each, copy / f"{each.name}.locked")

    done = spare.attempt(f"watchword restore --kit /share/{KIT} /share/copy --trial", site.passphrase)

    assert (done.returncode, "Rehearsal FAILED" in done.stdout, "were renamed" in done.stdout) == (1, True, True), done
    spare.remove()


def test_the_site_is_restored_by_the_run_book(company: Company) -> None:
    site, first = company.site, company.site.machines[0]
    at = first.run("date -u +%FT%TZ; sleep 2").strip()
    first.run(f"watchword user delete --yes anna@{DOMAIN}; watchword backup create /mnt/backups")
    command = from_manual("restore.md", "dry-run").replace(KIT, f"/share/{KIT}") + f" --at {at}"
    command += " --undo-revocations-by all"

    screen = typed(first, f"stty columns 80; {command}", {"": site.passphrase})
    (site.lab.folder / "dry-run.screen").write_text(screen)
    assert ("1 user deleted" in screen.partition("that are undone")[2], "warning" in screen) == (True, False), screen
    first.run("watchword status --check")
    for each in reversed(site.machines):
        each.run(f"{from_manual('restore.md', 'leave')} --yes")
    assert "has left its cluster" in first.attempt("watchword status").stderr
    site.join(typed(first, command.replace(" --dry-run", ""), {"": site.passphrase}))

    site.settle(3)
    for _ in range(SKIPPED_CODES):
        site.anna.code()
    assert site.gateway.sign_in("anna", site.anna.code) == ACCEPTED


def test_an_untouched_program_signs_in_after_each_of_two_restores_from_a_snapshot(
    company: Company, export: Path
) -> None:
    site, first = company.site, company.site.machines[0]
    token, used = Token(first, "carol"), []
    first.run("watchword client add shop --role frontend --out /srv/shop")

    def is_accepted(code: str) -> bool:
        done = first.attempt(f"watchword verify carol@{DOMAIN} {code} --profile /srv/shop/client.toml --json")
        assert done.stdout, done.stderr
        return json.loads(done.stdout)["decision"] == "ACCEPT"

    times = [first.run(f"sleep 1; date -u +%FT%TZ; sleep 1; watchword user add {it} >&2").strip() for it in "xy"]
    first.run(f"watchword user disable bob@{DOMAIN}; watchword backup create /mnt/backups")
    first.run("systemctl start watchword-drill")
    shutil.copytree(export, site.lab.share / "snapshot", ignore=shutil.ignore_patterns("*.tmp", ".*"))
    for at in times:
        for each in reversed(site.machines):
            each.run(f"{from_manual('restore.md', 'leave')} --yes")
        command = f"watchword restore --kit /share/{KIT} /share/snapshot --at {at}"
        (site.lab.folder / "restore.screen").write_text(screen := typed(first, command, {"": site.passphrase}))
        kept = screen.partition("that stay in force")[2]
        assert ("1 user disabled" in kept, "names /mnt/backups" in screen) == (True, True), screen
        assert f"bob@{DOMAIN}\tdisabled" in first.run("watchword user list")
        site.join(screen)
        site.settle(3)
        assert not any(map(is_accepted, used))
        used.append([token.code() for _ in range(SKIPPED_CODES + 1)][-1])
        assert is_accepted(used[-1])


def test_removing_the_package_warns_if_sign_ins_stop(company: Company) -> None:
    first, second, third = company.site.machines
    third.run("watchword leave --yes")
    assert "endpoint_failed" not in first.attempt("watchword status --check").stdout
    assert "all sign-ins stop" in second.run("apt-get remove --yes watchword 2>&1")
