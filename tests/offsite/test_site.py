"""The table [backups.offsite], and what nodes and `status` make of the agents' reports."""

import pytest

from agent.backups import NodeBackups
from agent.offsite.watch import OffsiteWatch
from agent.units import unit_of
from cluster.services.problems.site import find_site_problems
from cluster.services.site.offsite import OffsiteCopies
from frontends.site.machine_options import MachineOptions
from tests.support.site.documents import WHOLE, changed, delivery, plans, refusal
from tools.cluster import services_view
from watchword.v1.site_pb2 import ListMachinesResponse, Machine, MachineReport, OffsiteCopy, RecoveryKit

KEY = "ssh-ed25519 AAAA"


@pytest.mark.parametrize(
    ("changes", "said"),
    [
        ({"offsite.url": "http://s3.example/bucket"}, "allow_plain"),
        ({"offsite.url": "https://s3.example"}, "offsite.url"),
        ({"offsite.url": "https://s3.example:99999/bucket"}, "out of range"),
        ({"offsite.url": "https://id:hunter2@s3.example/bucket"}, "offsite.url"),
        ({"offsite.url": "https://s3.example/bucket/../other"}, "offsite.url"),
        ({"offsite.url": "sftp://sftp.example/copies"}, "host_keys is required"),
        ({"offsite.url": "sftp://sftp.example/copies", "offsite.host_keys": [f"{KEY}\n* {KEY}"]}, "offsite.host_keys"),
        ({"offsite.secret": "hunter2"}, "watchword secret set"),
        ({"schedule_s": 100_000}, "at most 86400"),
        ({"archive_interval_s": 60}, "at most 10"),
    ],
)
def test_a_wrong_table_is_refused(changes, said):
    found = refusal(changed({f"backups.{option}": value for option, value in changes.items()}))
    assert said in found
    assert "hunter2" not in found


async def test_only_a_machine_with_a_node_copies_and_only_an_allowed_folder(tmp_path):
    async def completed(options, site=WHOLE):
        watch = OffsiteWatch(options, NodeBackups(options), lambda: None)
        return await watch.complete_plan(plans(delivery(site))["offsite"], delivery(site))

    options = MachineOptions(node=str(tmp_path / "watchword.toml"))
    plan = await completed(options, changed({"backups.directory": "/mnt/backups"}))
    assert (plan.files["folder"], unit_of(plan)) == (b"/mnt/backups", "watchword-offsite.service")
    assert await completed(MachineOptions()) is None
    with pytest.raises(Exception, match="outside the folders"):
        await completed(options, changed({"backups.directory": "/etc/watchword"}))


class SiteWithCopies:
    def read_packed(self, *_):
        return b"need"

    def read(self, *_):
        return None


def test_status_names_the_newest_copy_of_any_machine_when_it_is_too_old():
    def problems():
        return [*services_view.problems_of(ListMachinesResponse(offsite=copies.newest(SiteWithCopies())))]

    now_s = 0
    copies = OffsiteCopies(lambda: 10**12, lambda: now_s)
    assert problems() == []
    now_s = 61
    assert problems() == ["no off-site copy for 61 s: run `watchword site check`"]
    copies.note(OffsiteCopy(age_ms=5_000))
    copies.note(OffsiteCopy(age_ms=500_000))
    assert problems() == []
    now_s = 117
    assert problems() == ["the newest off-site copy is 61 s old: run `watchword site check`"], "an old copy is fine"


def test_status_warns_of_a_weak_account_and_of_a_kit_for_another_storage():
    machine = Machine(report=MachineReport(programs=[{"name": "offsite", "addresses": ["https://s3.example/new"]}]))
    found = ListMachinesResponse(
        machines=[machine], offsite={"weakness": "it can delete"}, kit=RecoveryKit(offsite_url="https://s3.example/old")
    )
    weak, kit = (each.text for each in find_site_problems(found))
    assert ("it can delete" in weak, "--offsite-account" in kit) == (True, True)
