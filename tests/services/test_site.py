"""The Site service over TLS, with the certificates that it issues: what agents, their programs and nodes can get."""

from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack
from hashlib import sha256
from pathlib import Path
from random import Random

import msgspec
import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from grpc import aio

from cluster.node.certificates.x509 import issue_node, node_identity
from cluster.services.roles import ALLOWED
from cluster.state.core.codec import pack, pack_group
from cluster.state.site.commands import RemoveMachine
from cluster.state.site.records import CONTENT_BYTES_MAX, PART_BYTES_MAX, PARTS_OF_CONTENT_MAX, TURN
from tests.support.services.certificates import CLUSTER_ID, Leaf, client_uri
from tests.support.services.direct_node import MEMBER_ID
from tests.support.services.issuing import ISSUING, NOW_MS, ClusterAuthority, request_of
from tests.support.services.running_server import field_of, run_server
from tests.support.services.site import CSR, RecordingNode, Site, leaf_of, reason
from tests.support.state.site import needs_of
from watchword import errors
from watchword.v1 import site_pb2 as messages
from watchword.v1.site_pb2_grpc import SiteStub

VALUES = {name: f"the value of {name}".encode() for name in ("vpn", "cookie", "bind")}
NEEDED = needs_of(radius=["vpn"], portal=["cookie"], directory=["bind"], console=[], syslog=[])


@pytest.fixture
async def site(tmp_path: Path) -> AsyncIterator[Site]:
    node = RecordingNode()
    async with AsyncExitStack() as stack:
        stack.callback(node.hashes.close)
        running = run_server(ClusterAuthority(), node.roles_of, node.services, node.is_revoked)
        site = Site(node, await stack.enter_async_context(running), tmp_path, stack)
        for name, value in VALUES.items():
            await site.operator.set_secret(name, value, 0)
        assert await site.operator.activate_site(b"# site", NEEDED, 0) == 1
        yield site


async def test_operators_read_the_history_and_are_told_of_conflicts(site: Site) -> None:
    operator = site.operator
    assert await operator.activate_site(b"# second", NEEDED, 1) == 2
    assert await reason(operator.activate_site(b"# other", NEEDED, 1)) == "SITE_CHANGED"
    assert await reason(operator.set_secret("vpn", b"other", 0)) == "SECRET_CHANGED"
    assert await reason(operator.activate_site(b"#", needs_of("dc2", mail=["bind"]), 2)) == "SECRET_HAS_OTHER_USE"
    assert await reason(operator.activate_site(b"#", needs_of(mail=["unknown"]), 2)) == "SECRET_MISSING"
    assert await reason(operator.activate_site(b"#", b"{}", 2)) == "INVALID_FIELD"
    assert await reason(operator.remove_secret("vpn")) == "SECRET_IN_USE"
    assert await reason(operator.remove_secret("unknown")) == "NO_SUCH_SECRET"
    assert await reason(operator.remove_machine("unknown")) == "NO_SUCH_MACHINE"
    assert await reason(operator.get_site(3)) == "NO_SUCH_REVISION"
    present = await operator.get_site()
    assert (present.revision, present.file, (await operator.get_site(1)).file) == (2, b"# second", b"# site")
    assert [(each.number, each.by) for each in present.history] == [(1, "client/operator"), (2, "client/operator")]


async def test_wrong_fields_are_refused_without_a_log_entry(site: Site) -> None:
    operator, agent = SiteStub(site.server.channel("operator")), site.stub(await site.machine("one"))
    many, before = [bytes(32)] * (PARTS_OF_CONTENT_MAX + 1), site.node.state.position
    programs = [messages.ProgramReport(name="x" * 200)] * 200
    for method, request, field in (
        (operator.PutPart, messages.PutPartRequest(data=bytes(PART_BYTES_MAX + 1)), "data"),
        (operator.ActivateSite, messages.ActivateSiteRequest(file=many), "file"),
        (operator.ActivateSite, messages.ActivateSiteRequest(needs=[b"short"]), "needs"),
        (operator.ActivateSite, messages.ActivateSiteRequest(replaces=2**64 - 1), "replaces"),
        (operator.SetSecret, messages.SetSecretRequest(name="../key"), "name"),
        (operator.AddMachine, messages.AddMachineRequest(name="a/1", csr=CSR), "name"),
        (operator.AddMachine, messages.AddMachineRequest(name="a", csr=b"x"), "csr"),
        (agent.IssueCertificate, messages.IssueCertificateRequest(services=["operator"], csr=CSR), "services"),
        (agent.ReportMachine, messages.ReportMachineRequest(report={"problem": "\x1b[2J"}), "problem"),
        (agent.ReportMachine, messages.ReportMachineRequest(report={"programs": programs}), "report"),
    ):
        request.request_id = "wrong"
        with pytest.raises(aio.AioRpcError) as error:
            await method(request)
        assert (field_of(error.value), site.node.state.position) == (field, before), "a wrong field was proposed"


async def test_a_large_delivery_comes_in_pages(site: Site) -> None:
    random = Random(1)
    sizes = (500_000, CONTENT_BYTES_MAX, 10, CONTENT_BYTES_MAX, CONTENT_BYTES_MAX, CONTENT_BYTES_MAX)
    values = {f"file-{number}": random.randbytes(size) for number, size in enumerate(sizes)}
    for name, value in values.items():
        await site.operator.set_secret(name, value, 0)
    file = b"# " + random.randbytes(CONTENT_BYTES_MAX // 2 - 1).hex().encode()
    await site.operator.activate_site(file, needs_of(calls=list(values)), 1)
    assert (await site.operator.get_site()).file == file
    delivery = await site.client(await site.machine("one")).deliver_site()
    assert delivery.file == file
    assert [(each.name, each.value) for each in delivery.secrets] == list(values.items())


async def test_following_and_an_unchanged_report_cost_no_log_entry(site: Site) -> None:
    agent = site.client(await site.machine("one"))
    report = messages.MachineReport(revision=1, programs=[{"name": "radius", "services": ["radius"]}])
    await agent.report_machine(report)
    before = site.node.state.position
    await agent.report_machine(report)
    assert (await agent.follow_site()).changed_ms
    assert site.node.state.position == before, "an idle agent wrote to the log"
    report.problem = "the port is in use"
    await agent.report_machine(report)
    assert (await site.operator.list_machines()).machines[0].report == report


async def test_an_agent_gets_no_secret_of_another_service(site: Site) -> None:
    leaf = await site.machine("dmz", "portal", "console")
    delivery = await site.client(leaf).deliver_site()
    assert [(each.name, each.value) for each in delivery.secrets] == [("cookie", VALUES["cookie"])], "other secrets"
    assert (site.node.recorded[-1].kind, site.node.recorded[-1].subject) == ("secrets_delivered", "dmz console portal")
    for after in (" ", "a", "cookie", "v"):
        page = await site.stub(leaf).Deliver(messages.DeliverRequest(request_id=f"after-{len(after)}", after=after))
        assert {each.name for each in page.secrets} <= {"cookie"}
    await site.operator.set_machine("dmz", [])
    assert not (await site.client(leaf).deliver_site()).secrets


async def test_an_agent_gets_no_role_of_another_service(site: Site) -> None:
    without_console = needs_of(radius=["vpn"], portal=["cookie"], directory=["bind"], syslog=[])
    await site.operator.activate_site(b"# site", without_console, 1)
    leaf = await site.machine("dmz", "portal", "mail")
    others: Sequence[Sequence[str]] = (["radius"], ["portal", "console"], ["mail"])
    for services in others:
        assert await reason(site.client(leaf).issue_certificate(services, CSR)) == "NOT_THIS_MACHINE"
    portal = await site.program(leaf, "portal")  # its request asks for the operator's identity
    for call in (portal.verify("alice", "1"), portal.add_user("alice"), portal.deliver_site()):
        assert await reason(call) == "NOT_ALLOWED"
    assert await reason(portal.issue_certificate([], CSR)) == "NOT_ALLOWED"
    assert await reason(portal.renew_client(CSR)) == "NOT_THIS_MACHINE"


async def test_an_agent_can_call_only_the_methods_of_agents(site: Site) -> None:
    leaf = await site.machine("one")
    assert await site.open_to(leaf) == {
        *(f"Site/{name}" for name in ("Follow", "Deliver", "IssueCertificate", "StoreCertificate", "ReportMachine")),
        *(f"Cluster/{name}" for name in ("AcquireLease", "RenewLease", "ReleaseLease", "GetStatus")),
        "Site/SetLocation",  # only its own
        "Site/ReportProblems",
        "Cluster/ReportFailedServers",
        "Calls/Stream",
        "Administration/RenewClient",
        "Cluster/GetAuthority",
        "Cluster/ReportHolder",
    }, "other methods"
    agent = site.client(leaf)
    assert await reason(agent.renew_client(CSR)) == "NOT_THIS_MACHINE"
    assert await reason(agent.acquire_lease(TURN, 30)) == "accepted"


async def test_each_certificate_has_its_own_event(site: Site) -> None:
    """A repeated request id gets the first result without an event, so it must not get a certificate for a new key."""
    other = request_of(ec.generate_private_key(ec.SECP256R1()))
    agent, operator = site.stub(await site.machine("one")), SiteStub(site.server.channel("operator"))
    for method, request in (
        (agent.IssueCertificate, messages.IssueCertificateRequest(request_id="same", csr=CSR)),
        (operator.AddMachine, messages.AddMachineRequest(request_id="same", name="two", csr=CSR)),
    ):
        assert [await reason(method(request)) for _ in range(2)] == ["accepted"] * 2
        request.csr = other
        assert await reason(method(request)) == "REQUEST_ID_REUSED"


async def test_certificates_end_with_their_machine_or_service(site: Site) -> None:
    leaf = await site.machine("one")
    agent, radius, syslog = site.client(leaf), await site.program(leaf, "radius"), await site.program(leaf, "syslog")
    await site.program(await site.machine("two"), "radius")  # the service goes on elsewhere

    async def answers() -> list[str]:
        return [await reason(each) for each in (agent.follow_site(), radius.verify("a", "1"), syslog.list_users())]

    assert await answers() == ["accepted"] * 3
    await site.operator.set_machine("one", ["syslog"])
    assert await answers() == ["accepted", "NOT_ALLOWED", "accepted"]
    await site.operator.remove_machine("one")
    assert await answers() == ["CERTIFICATE_REVOKED"] * 3
    await site.machine("one")
    assert await answers() == ["CERTIFICATE_REVOKED"] * 3


async def test_a_node_that_learns_of_a_removal_during_a_read_does_not_answer(site: Site) -> None:
    syslog, node = await site.program(await site.machine("one"), "syslog"), site.node
    removal = pack_group([pack(RemoveMachine("one"), request_id="elsewhere", client=client_uri("operator"))])

    def catch_up() -> None:
        node.state.apply(node.state.position.index + 1, 1, node.now_ms, [removal])

    node.before = catch_up
    assert await reason(syslog.list_users()) == "CERTIFICATE_REVOKED"


async def test_servers_of_one_service_are_one_client(site: Site) -> None:
    one, two = [await site.program(await site.machine(name), "radius") for name in ("one", "two")]
    await site.operator.add_user("alice")
    await one.verify("alice", "123456", request_id="same")
    assert await reason(two.verify("alice", "654321", request_id="same")) == "REQUEST_ID_REUSED"
    assert await reason(two.verify("alice", "123456", request_id="same")) == "accepted"


async def test_a_nodes_certificate_adds_its_own_machine_and_can_call_nothing_else(site: Site) -> None:
    credential = issue_node(ISSUING, node_identity(CLUSTER_ID, MEMBER_ID), ["127.0.0.1"], NOW_MS)
    leaf = Leaf(credential.key_pem, credential.chain_pem)
    assert await site.open_to(leaf) == {
        "Site/AddMachine",
        "Site/RenewExpired",
        "Cluster/AddNodeOperator",
        "Cluster/GetStatus",
    }, "other methods"
    assert await reason(site.stub(leaf).AddMachine(adding("x"))) == "NOT_THIS_MACHINE"
    agent = site.client(leaf_of(await site.stub(leaf).AddMachine(adding("node-1"))))
    assert {each.name for each in (await agent.deliver_site()).secrets} == VALUES.keys()


def adding(name: str) -> messages.AddMachineRequest:
    return messages.AddMachineRequest(request_id=name, name=name, csr=CSR)


async def test_no_answer_to_staff_and_no_event_contains_a_secret(site: Site) -> None:
    await site.client(await site.machine("one")).deliver_site()
    seen = []
    for role in ("operator", "auditor", "helpdesk", "console"):
        channel = site.server.channel(role)
        for method in (each for each in ALLOWED if ".Site/" in each):
            try:
                seen.append(await channel.unary_unary(method)(b""))
            except aio.AioRpcError as error:
                seen.append(repr(error).encode())
        assert await reason(SiteStub(channel).Deliver(messages.DeliverRequest(request_id="a"))) == "NOT_ALLOWED"
    everything = b"".join(seen) + msgspec.msgpack.encode(site.node.recorded) + repr(site.server.log).encode()
    assert all(each in everything for each in (b"# site", b"cookie", b"secret_set", b"secrets_delivered"))
    for value in VALUES.values():
        digest = sha256(value).digest()
        assert not any(each in everything for each in (value, digest, digest.hex().encode()))


async def test_a_node_does_not_repair_a_site_file(site: Site) -> None:
    with pytest.raises(errors.InvalidArgument, match="invisible character"):
        await site.operator.activate_site(
            'a = "b\u00a0c"'.encode(), needs_of(), (await site.operator.get_site()).revision
        )
