"""The site in the state: revisions, secrets, limits, and what the identities of machines may do."""

import json
from random import Random

import pytest
from msgspec.structs import replace

from cluster.state.clients.commands import AcquireLease, ReleaseLease, RenewLease
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Result
from cluster.state.core.store import SINGLE, Table
from cluster.state.invariants import find_violations
from cluster.state.site import contents, machines, revisions
from cluster.state.site.commands import (
    ActivateSite,
    AddMachine,
    DeliverSecrets,
    IssueToMachine,
    PutPart,
    RemoveMachine,
    RemoveSecret,
    ReportMachine,
    SetMachine,
    SetSecret,
    StoreCertificate,
)
from cluster.state.site.records import (
    CONTENT_BYTES_MAX,
    FRESH_MS,
    HEAD,
    ISSUED,
    MACHINE_REPORTS,
    MACHINES,
    MACHINES_MAX,
    NEEDS,
    PART_BYTES_MAX,
    PARTS,
    PARTS_OF_CONTENT_MAX,
    REVISIONS,
    SECRETS,
    TURN,
    UPLOAD_MS,
    UPLOADS,
    Head,
    Machine,
    MachineReport,
    Need,
    Revision,
    Secret,
)
from tests.support.state.fixtures import FRONTEND, OPERATOR, new_state, reloaded
from tests.support.state.populated import with_record
from tests.support.state.site import NEEDED, NODE, PREFIX, Site, needs_of, new_site


@pytest.fixture
def site() -> Site:
    return new_site()


def refusal(result: Result) -> str:
    return "accepted" if result.code is Code.OK else result.field or result.code.name


# Revisions


def test_the_last_twenty_revisions_are_kept() -> None:
    site = Site()
    numbers = [site.activate(b"file %d." % number).token_id for number in range(1, 24)]
    assert numbers == [str(number) for number in range(1, 24)]
    assert site.files() == {number: b"file %d." % number for number in range(4, 24)}, "another history"
    assert not site.stores(b"file 3.")
    assert list(find_violations(reloaded(site.state))) == []


def test_the_second_of_two_operators_is_told(site: Site) -> None:
    first, second, needs = site.upload(b"first"), site.upload(b"second"), site.upload(NEEDED)
    assert site.run(ActivateSite(1, first, needs), request_id="first").token_id == "2"
    assert refusal(site.run(ActivateSite(1, second, needs))) == "site_changed"
    assert site.run(ActivateSite(1, first, needs), request_id="first").token_id == "2", "a retry"
    assert site.stores(b"second"), "an upload in progress was deleted"
    assert site.run(ActivateSite(2, second, site.upload(NEEDED))).token_id == "3"
    assert site.files() == {1: b"# site", 2: b"first", 3: b"second"}


def test_the_second_of_two_values_for_a_secret_is_refused(site: Site) -> None:
    assert refusal(site.set_secret("vpn", b"first", replaces=1)) == "accepted"
    assert refusal(site.set_secret("vpn", b"second", replaces=1)) == "secret_changed"
    assert refusal(site.set_secret("vpn", b"second", replaces=0)) == "secret_changed"


def test_a_revision_needs_its_parts_and_its_secrets(site: Site) -> None:
    assert refusal(site.run(ActivateSite(1, (bytes(32),), site.upload(NEEDED)))) == "part_missing"
    assert refusal(site.activate(needs=needs_of(mail=["unknown"]))) == "secret_missing"
    assert site.state.keys(NEEDS) == [b"directory", b"portal", b"radius"]


@pytest.mark.parametrize(
    "needs",
    [
        b"not JSON",
        b'{"roles": {"\xff": []}, "secrets": {}, "uses": {}}',
        b"[" * 5_000,
        {"roles": {"shell": []}},
        {"roles": {"radius": ["operator"]}},
        {"roles": {"portal": ["agent"]}},
        {"secrets": {"radius": ["vpn"]}, "uses": {"vpn": ["dc1"]}},
        {"roles": {"mail": []}, "secrets": {"mail": ["bind"]}},
        {"other": 1},
    ],
    ids=lambda needs: str(needs)[:50],
)
def test_a_service_gets_no_other_role_and_no_secret_without_a_use(site: Site, needs: bytes | dict[str, object]) -> None:
    if not isinstance(needs, bytes):
        needs = json.dumps({"roles": {}, "secrets": {}, "uses": {}} | needs).encode()
    assert refusal(site.activate(needs=needs)) == "needs"


# Limits


def test_a_content_has_at_most_one_mebibyte() -> None:
    site, content = Site(), Random(1).randbytes(CONTENT_BYTES_MAX + 1)
    assert refusal(site.run(PutPart(content[: PART_BYTES_MAX + 1]))) == "data"
    assert refusal(site.run(PutPart(b""))) == "data"
    assert refusal(site.activate(content)) == "parts"
    assert refusal(site.set_secret("large", content)) == "parts"
    assert refusal(site.run(SetSecret("many", site.upload(b"x") * (PARTS_OF_CONTENT_MAX + 1), 0))) == "parts"
    assert refusal(site.set_secret("empty", b"")) == "parts"
    assert refusal(site.set_secret("../name", b"x")) == "name"
    assert refusal(site.activate(content[:-1])) == "accepted"
    assert site.files() == {1: content[:-1]}


def test_all_contents_have_at_most_32_mebibytes() -> None:
    site, random = Site(), Random(2)
    for number in range(31):
        assert refusal(site.set_secret(f"file-{number}", random.randbytes(CONTENT_BYTES_MAX))) == "accepted"
    site.upload(random.randbytes(21 * PART_BYTES_MAX))
    part = PutPart(random.randbytes(PART_BYTES_MAX))
    assert refusal(site.run(part)) == "site_full"
    site.now_ms += UPLOAD_MS
    assert refusal(site.run(part)) == "accepted", "abandoned uploads still count"


def test_parts_secrets_and_machines_are_counted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(contents, "PARTS_MAX", 3)
    monkeypatch.setattr(revisions, "SECRETS_MAX", 2)
    site = Site()
    assert [refusal(site.set_secret(name, b"x")) for name in "abca"] == ["accepted"] * 2 + ["secrets_max", "accepted"]
    assert [refusal(site.run(PutPart(data))) for data in (b"1", b"2", b"3")] == ["accepted"] * 2 + ["site_full"]
    for number in range(MACHINES_MAX):
        site.add_machine(f"machine-{number}")
    assert refusal(site.run(AddMachine("another"))) == "machines_max"
    site.add_machine("machine-0")


# Secrets


def test_unused_parts_and_old_values_are_deleted(site: Site) -> None:
    site.upload(b"abandoned")
    site.set_secret("vpn", b"another value")
    assert not site.stores(b"the value of vpn"), "an old value is kept"
    site.now_ms += UPLOAD_MS
    assert refusal(site.run(RemoveSecret("vpn"))) == "secret_in_use"
    site.activate()
    assert not site.stores(b"abandoned"), "an abandoned upload is kept"
    assert refusal(site.run(RemoveSecret("vpn"))) == "accepted"
    assert not site.stores(b"another value"), "a removed value is kept"
    assert refusal(site.run(RemoveSecret("vpn"))) == "site_secret"
    assert (set(site.state.keys(PARTS)), site.state.count(UPLOADS)) == (contents.parts_in_use(site.state), 0)


def test_a_generated_key_keeps_one_previous_value(site: Site) -> None:
    for value in (b"key one", b"key two", b"key three", b"key three"):
        site.set_secret("watchword.state", value)
    assert [site.stores(value) for value in (b"key one", b"key two", b"key three")] == [False, True, True]


def test_a_stored_password_is_not_sent_to_another_server(site: Site) -> None:
    elsewhere = needs_of("dc2", directory=["bind"])
    assert refusal(site.activate(needs=elsewhere)) == "secret_has_other_use"
    site.activate()
    assert refusal(site.activate(needs=elsewhere)) == "secret_has_other_use", "after a revision without it"
    site.activate(needs=b'{"roles": {}, "secrets": {}, "uses": {"bind": []}}')
    assert refusal(site.activate(needs=elsewhere)) == "secret_has_other_use", "after a revision without a use"
    site.set_secret("bind", b"the value of bind")
    site.now_ms += FRESH_MS
    assert refusal(site.activate(needs=elsewhere)) == "secret_has_other_use", "an hour after it was entered"
    site.set_secret("bind", b"the value of bind")
    assert refusal(site.activate(needs=elsewhere)) == "accepted"
    assert refusal(site.activate(needs=needs_of("dc3", directory=["bind"]))) == "secret_has_other_use"


def test_replacing_a_ca_needs_the_passwords_that_it_guards(site: Site) -> None:
    for name in ("bind", "ca", "c"):
        site.set_secret(name, b"first")
    uses = {"bind": ["directory.password at dc1 with ca_file = secret:ca"], "ca": ["ca_file"]}
    assert refusal(site.activate(needs=json.dumps({"roles": {}, "secrets": {}, "uses": uses}).encode())) == "accepted"
    assert refusal(site.set_secret("ca", b"second")) == "secret_guards_password", "the CA was replaced"
    assert [refusal(site.set_secret(*each)) for each in (("ca", b"first"), ("c", b"second"))] == ["accepted"] * 2
    assert refusal(site.run(RemoveSecret("ca"))) == "accepted"
    assert refusal(site.set_secret("ca", b"second")) == "secret_guards_password"
    site.set_secret("bind", b"first")
    assert refusal(site.set_secret("ca", b"second")) == "accepted"


def test_only_a_new_value_of_a_used_secret_is_a_change_for_agents(site: Site) -> None:
    before = site.changed_ms
    site.set_secret("vpn", b"the value of vpn")
    site.set_secret("unused", b"x")
    assert site.changed_ms == before
    site.set_secret("vpn", b"rotated")
    assert site.changed_ms > before, "agents miss a rotated secret"


# Machines


def test_an_agent_stores_only_the_certificate_of_a_name_that_it_serves_by_acme(site: Site) -> None:
    (web, account), (app, _) = ISSUED["web"], ISSUED["app"]
    for name in (web, account, app):
        site.set_secret(name, b"seed")
    assert refusal(site.activate(needs=needs_of(portal=[web, account], app=[app], radius=["vpn"]))) == "accepted"
    pages, other = site.add_machine("pages"), site.add_machine("other", "radius", "app")
    for agent, name in ((other, web), (pages, app), (pages, account), (pages, "vpn")):
        assert refusal(site.run(StoreCertificate(name, b"forged"), client=agent)) == "machine", "it replaced a secret"
    before = site.changed_ms
    assert refusal(site.run(StoreCertificate(web, b"issued"), client=pages)) == "accepted"
    assert (site.stores(b"issued"), site.stores(b"forged"), site.changed_ms > before) == (True, False, True)


def test_a_machine_gets_only_the_secrets_and_roles_of_its_services(site: Site) -> None:
    agent = site.add_machine("dmz", "portal", "mail")
    assert machines.secrets_of(site.state, "dmz") == ["cookie"]
    assert site.state.roles_of(agent) == {Role.AGENT}
    assert site.state.roles_of(f"{agent}/portal") == {Role.PORTAL}
    for services in ("radius", "portal+radius", "mail", "+"):
        assert not site.state.roles_of(f"{agent}/{services}"), "roles of another service"
    assert refusal(site.run(IssueToMachine(("portal",)), client=agent)) == "accepted"
    for asked in (("radius",), ("portal", "radius"), ("mail",)):
        assert refusal(site.run(IssueToMachine(asked), client=agent)) == "machine"
    assert refusal(site.run(SetMachine("dmz", ("radius",)), client=agent)) == "PERMISSION_DENIED"
    assert refusal(site.run(SetMachine("dmz", ("shell",)))) == "services"


def test_roles_end_with_the_machine_or_the_service(site: Site) -> None:
    agent = site.add_machine("one")
    identities = (agent, f"{agent}/radius", f"{agent}/portal", f"{agent}/directory")

    def working() -> list[bool]:
        return [bool(site.state.roles_of(each)) for each in identities]

    assert working() == [True, True, True, True]
    site.run(SetMachine("one", ("portal", "directory")))
    assert working() == [True, False, True, True]
    site.activate(needs=needs_of(directory=["bind"]))
    assert working() == [True, False, False, True], "a service that left the site has roles"
    site.run(RemoveMachine("one"))
    assert working() == [False] * 4
    assert refusal(site.run(DeliverSecrets(), client=agent)) == "PERMISSION_DENIED"


def test_a_service_that_leaves_the_site_loses_its_roles_if_nothing_else_changes() -> None:
    site = Site(new_state(command_version=7))  # later versions also write the rules, which empties the same cache
    site.activate(needs=needs_of(portal=[]))
    portal = f"{site.add_machine('one')}/portal"
    assert site.state.roles_of(portal)
    site.activate()
    assert not site.state.roles_of(portal), "a service that left the site has roles"


def test_an_ended_identity_never_returns_even_if_the_time_stands_still(site: Site) -> None:
    first, second = site.add_machine("one", "radius"), site.add_machine("one")
    assert not site.state.roles_of(first), "an earlier certificate works"
    assert machines.services_of(site.state, "one") == ["radius"], "a known machine keeps its services"
    site.run(RemoveMachine("one"))
    site.activate()
    assert site.add_machine("one") not in (first, second), "an earlier certificate works"


def test_only_agents_get_the_turn_and_no_other_lease(site: Site) -> None:
    one, two = site.add_machine("one"), site.add_machine("two")
    for client in (OPERATOR, f"{PREFIX}service/directory"):
        assert refusal(site.run(AcquireLease(TURN, 30_000), client=client)) == "lease_role"
    for name in ("directory", "mail", "voice"):
        assert refusal(site.run(AcquireLease(name, 30_000), client=one)) == "lease_role"
    assert site.run(AcquireLease(TURN, 30_000), client=one).token_id == "1"
    assert refusal(site.run(AcquireLease(TURN, 30_000), client=two)) == "lease_held"
    assert refusal(site.run(RenewLease(TURN, 1, 30_000), client=two)) == "lease_lost"
    assert refusal(site.run(ReleaseLease(TURN, 1), client=two)) == "lease_lost"


def test_a_node_adds_only_its_own_machine(site: Site) -> None:
    assert refusal(site.run(AddMachine("other"), client=NODE)) == "machine"
    assert refusal(site.run(AddMachine("node-1", ("radius",)), client=NODE)) == "machine"
    assert refusal(site.run(AddMachine("node-1"), client=f"{PREFIX}node/{'0b' * 16}")) == "machine"
    assert refusal(site.run(AddMachine("node-1"), client=FRONTEND)) == "PERMISSION_DENIED"
    assert refusal(site.run(AddMachine("node-1"), client=NODE)) == "accepted"


def test_a_node_does_not_enroll_its_removed_machine_until_an_operator_has(site: Site) -> None:
    site.add_machine("node-1", "radius")
    site.run(RemoveMachine("node-1"))
    site.add_machine("other")
    assert refusal(site.run(AddMachine("node-1"), client=NODE)) == "machine_removed", "the machine is back"
    site.add_machine("node-1")
    assert refusal(site.run(AddMachine("node-1"), client=NODE)) == "accepted"


def test_a_failed_change_holds_the_other_machines_until_the_next_change(site: Site) -> None:
    agent, _ = site.add_machine("one"), site.add_machine("two")
    site.run(ReportMachine(MachineReport(site.changed_ms, problem="the port is in use")), client=agent)
    assert [machines.find_holding_machine(site.state, name) for name in ("one", "two")] == ["", "one"]
    site.activate(needs=needs_of(directory=["bind"]))
    assert machines.find_holding_machine(site.state, "two") == "", "an old failure holds a new change"


def test_one_machine_runs_syslog(site: Site) -> None:
    site.activate(needs=needs_of(syslog=[]))
    site.add_machine("b")
    site.add_machine("a")
    assert [machines.services_of(site.state, name) for name in "ab"] == [["syslog"], []], "two forwarders"
    before = site.changed_ms
    site.run(RemoveMachine("a"))
    assert (machines.services_of(site.state, "b"), site.changed_ms > before) == (["syslog"], True)


def test_before_version_seven_any_connector_may_have_a_lease_with_the_name_of_the_turn() -> None:
    assert refusal(Site(new_state(command_version=6)).run(AcquireLease(TURN, 30_000))) == "accepted"


# Invariants

SECRET = Secret((bytes(32),), 1, 0, "")


@pytest.mark.parametrize(
    ("table", "key", "record"),
    [
        (HEAD, SINGLE, Head(2)),
        (PARTS, bytes(32), b"another digest"),
        (UPLOADS, bytes(32), 1),
        (REVISIONS, revisions.key_of(1), Revision((bytes(32),), 0, "")),
        (REVISIONS, revisions.key_of(2), Revision((), 0, "")),
        (SECRETS, b"vpn", SECRET),
        (SECRETS, b"vpn", replace(SECRET, parts=())),
        (NEEDS, b"radius", Need((Role.OPERATOR,), ())),
        (NEEDS, b"radius", Need((), ("unknown",))),
        (NEEDS, b"shell", Need((), ())),
        (MACHINES, b"one", Machine(("shell",), 0)),
        (MACHINES, b"one/two", Machine((), 0)),
        (MACHINES, b"one", Machine((), 1 << 60)),
        (MACHINE_REPORTS, b"unknown", MachineReport()),
    ],
)
def test_a_violation_names_the_table(site: Site, table: Table[object], key: bytes, record: object) -> None:
    site.run(ReportMachine(MachineReport()), client=site.add_machine("one"))
    assert list(find_violations(site.state)) == []
    assert table.name in {each.table for each in find_violations(with_record(site.state, table, key, record))}


def test_version_seven_refuses_an_index_that_older_nodes_cannot_read() -> None:
    def answers(index: list[object]) -> list[str]:
        needs = json.dumps({**json.loads(needs_of()), "applications": index}).encode()
        return [refusal(Site(new_state(command_version=each)).activate(needs=needs)) for each in (7, 8)]

    older: list[object] = [{}, {}, {}, [], []]
    newer_role: list[object] = [{}, {"radius": [[["alerts"], []], False, None]}]
    assert answers(older) == ["accepted", "accepted"]
    for index in ([*older, None], [*older, []], newer_role):
        assert answers(index) == ["needs", "accepted"], "replicas would differ"


@pytest.mark.parametrize(
    "replaced", [b'"roles": {"mail": ["alerts"]}', b'"applications": [{}, {"radius": [[["alerts"], []], false, null]}]']
)
def test_version_seven_refuses_a_newer_role_that_a_repeated_key_replaces(replaced) -> None:
    needs = b"{" + replaced + b"," + json.dumps({**json.loads(needs_of()), "applications": []}).encode()[1:]
    answers = [refusal(Site(new_state(command_version=each)).activate(needs=needs)) for each in (7, 8)]
    assert answers == ["needs", "accepted"]
