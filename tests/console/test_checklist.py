"""The setup checklist."""

from frontends.console.checklist_steps import TOPICS, Enrollment, Facts, has_work, is_finished, steps_of
from tests.support.console.desk import Desk, desk, text_of
from tools.main import run
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.site_pb2 import ListMachinesResponse

__all__ = ["desk"]

SERVICES = ("mail", "alerts", "directory", "backups", "radius")


def finished_site() -> Facts:
    status = GetStatusResponse(quorum=True, failure_tolerance=1, peers=[{}, {}])
    site = ListMachinesResponse(revision=1, changed_ms=10, services=SERVICES, kit={"verified": True})
    for name in ("one", "two"):
        report = site.machines.add(name=name, services=SERVICES, report={"changed_ms": 10, "checked_ms": 20}).report
        for each in SERVICES:
            report.programs.add(name=each, services=[each])
            report.connections.add(program=each, state="ok")
    return Facts(status, site, Enrollment(users=5, unenrolled=0, others=4, others_enrolled=4))


def left(facts: Facts) -> dict[str, str]:
    return {name: step.state for name, step in steps_of(facts).items() if step.state != "done"}


def test_a_missing_answer_is_unknown_and_does_not_reopen_the_setup():
    facts = finished_site()
    assert not left(facts)
    for field in Facts._fields:
        missing = facts._replace(**{field: None})
        assert set(left(missing).values()) == {"unknown"}, "unknown counts as completed"
        assert (is_finished(steps_of(missing)), has_work(steps_of(missing))) == (False, False)


def test_a_step_stays_finished_after_changes_restarts_and_failures():
    facts = finished_site()._replace(enrollment=Enrollment(users=6, unenrolled=1, others=5, others_enrolled=4))
    facts.status.failure_tolerance, facts.status.quorum, facts.site.kit.verified = 0, False, False
    facts.site.machines[0].report.connections[0].state = "failed"
    facts.site.machines[1].ClearField("report")
    assert not left(facts)
    assert [each.connection.state for each in steps_of(facts)["mail"].results] == ["failed"]
    facts.site.changed_ms = 30
    assert not left(facts)
    assert not steps_of(facts)["mail"].results, "the test of an earlier configuration is shown"


def test_a_site_can_finish_without_a_directory():
    facts = finished_site()
    facts.site.services.remove("directory")
    assert left(facts) == {"directory": "to_do"}
    assert is_finished(steps_of(facts))


def test_a_new_site_has_everything_to_do_with_commands_that_exist():
    facts = Facts(GetStatusResponse(quorum=True), ListMachinesResponse(revision=1), Enrollment(1, 0, 0, 0))
    assert left(facts) == dict.fromkeys(TOPICS, "to_do")
    for command in filter(None, (each.command for each in steps_of(facts).values())):
        assert run(["help", *command.split()[1:]]) == 0


async def test_the_dashboard_links_to_the_checklist_until_it_is_finished(desk: Desk, monkeypatch) -> None:
    async def is_linked() -> bool:
        return "Continue the setup" in (await desk.get("")).text

    assert await is_linked()
    monkeypatch.setattr("frontends.console.checklist.Facts", lambda *found: Facts(*finished_site()[:2], found[2]))
    await desk.operator.delete_user("anna")
    await desk.cluster.add("bert", token=False)
    assert await is_linked(), "only an operator has enrolled"
    await desk.cluster.add("carl")
    assert not await is_linked()
    await desk.operator.disable_user("carl")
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
    steps = [steps_of(Facts(each, ListMachinesResponse(), None))["machines"] for each in statuses]
    assert [each.is_optional for each in steps] == [True, False]
