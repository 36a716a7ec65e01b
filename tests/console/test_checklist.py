"""The setup checklist."""

import pytest

from frontends.console.checklist_steps import TOPICS, Enrollment, Facts, is_finished, steps_of
from tests.support.console.desk import Desk, desk, text_of
from tools.main import run
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.console_pb2 import OverviewProblem
from watchword.v1.site_pb2 import ListMachinesResponse

__all__ = ["desk"]

SERVICES = ("mail", "alerts", "directory", "backups", "radius")


def finished_site() -> Facts:
    status = GetStatusResponse(quorum=True, failure_tolerance=1, command_version=8, last_backup={"made_ms": 1})
    site = ListMachinesResponse(revision=1, changed_ms=10, services=SERVICES, kit={"verified": True})
    for name in ("one", "two"):
        report = site.machines.add(name=name, services=SERVICES, report={"changed_ms": 10, "checked_ms": 20}).report
        for each in SERVICES:
            report.programs.add(name=each, services=[each])
            report.connections.add(program=each, state="ok")
    return Facts(status, site, [], Enrollment(users=5, unenrolled=0, staff=1))


def left(facts: Facts) -> dict[str, str]:
    return {name: step.state for name, step in steps_of(facts).items() if step.state != "done"}


def test_a_missing_or_outdated_answer_is_unknown():
    facts = finished_site()
    assert not left(facts)
    for field in Facts._fields:
        assert set(left(facts._replace(**{field: None})).values()) == {"unknown"}, "unknown counts as completed"
    facts.site.machines[1].report.checked_ms = 9
    assert left(facts) == dict.fromkeys(("alerts", "directory", "mail"), "unknown"), "unknown counts as completed"
    assert not is_finished(steps_of(facts))
    facts.status.quorum = False
    assert left(facts) == dict.fromkeys(TOPICS, "unknown"), "unknown counts as completed"


@pytest.mark.parametrize(
    ("name", "subject", "topic"),
    [
        ("drill_failed", "", "backups"),
        ("kit_outdated", "", "kit"),
        ("service_failed", "alerts", "alerts"),
        ("run_failed", "directory-paris", "directory"),
        ("mail_waits", "", "mail"),
        ("of_a_later_release", "", "machines"),
    ],
)
def test_a_warning_reopens_its_step_and_a_notice_does_not(name, subject, topic):
    facts = finished_site()._replace(problems=[OverviewProblem(name=name, subject=subject)])
    assert left(facts) == {topic: "problem"}
    facts.problems[0].notice = True
    assert not left(facts)


def test_a_site_can_finish_without_a_directory_and_with_a_webhook_but_not_after_a_failed_test():
    facts = finished_site()
    facts.site.services.remove("directory")
    mail, alerts, *_ = facts.site.machines[0].report.connections
    alerts.state = "not checked"
    assert left(facts) == {"directory": "to_do", "alerts": "unknown"}
    assert is_finished(steps_of(facts))
    mail.state = "failed"
    assert left(facts)["mail"] == "problem"


def test_a_new_site_has_everything_to_do_with_commands_that_exist():
    status = GetStatusResponse(quorum=True, command_version=8)
    facts = Facts(status, ListMachinesResponse(revision=1), [], Enrollment(users=1, unenrolled=0, staff=1))
    assert left(facts) == dict.fromkeys(TOPICS, "to_do")
    for command in filter(None, (each.command for each in steps_of(facts).values())):
        assert run(["help", *command.split()[1:]]) == 0


async def test_the_dashboard_links_to_the_checklist_until_it_is_finished(desk: Desk, monkeypatch) -> None:
    async def is_linked() -> bool:
        return "Continue the setup" in (await desk.get("")).text

    assert await is_linked()
    monkeypatch.setattr("frontends.console.checklist.Facts", lambda *found: Facts(*finished_site()[:3], found[3]))
    await desk.cluster.add("bert", token=False)
    assert await is_linked()
    await desk.operator.disable_user("bert")
    assert not await is_linked()


async def test_the_consoles_actions_leave_the_site_as_a_certificate_wrote_it(desk: Desk) -> None:
    before = await desk.operator.get_site()
    tested = await desk.post("/checklist")
    assert int(tested.url.params["test"]) > 0
    asked = await desk.post("/people/several", do="join", target="Sales", users="anna")
    assert "added to the group: 1" in text_of(await desk.send(asked, "/people/done"))
    assert await desk.operator.get_site() == before


def test_one_machine_is_enough_but_two_are_an_unfinished_cluster():
    statuses = [GetStatusResponse(quorum=True, command_version=8, peers=[{}] * count) for count in (0, 1)]
    steps = [steps_of(Facts(each, ListMachinesResponse(), [], None))["machines"] for each in statuses]
    assert [each.is_optional for each in steps] == [True, False]
