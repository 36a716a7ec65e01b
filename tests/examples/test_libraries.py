"""The libraries for Go and Node have all calls, and pass their languages' linters."""

import asyncio
import json
import re
import shutil
from datetime import UTC, datetime
from pathlib import Path

import pytest
from google.protobuf.json_format import MessageToDict

from tests.examples.programs import ADDRESS, EXAMPLES
from tests.support.client.fake_cluster import HANG, FakeNode
from tests.support.client.libraries import CLIENTS, HERE, Failed, pointed, run
from tests.support.debian_packages import packages
from tests.support.node_packages import locked_modules, node_js
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import challenges_pb2 as challenges
from watchword.v1.browsers_pb2 import RequestSetupLinkResponse
from watchword.version import __version__

pytestmark = pytest.mark.timeout(900)  # Go's first build takes long
both = pytest.mark.parametrize("library", ["go", "node"], indirect=True)
DEBIANS = Path("/usr/share/gocode")
WHO, SENT = {"user": "anna", "userAddress": ADDRESS}, {"userId": "anna", "client": {"userAddress": ADDRESS}}
GROUPS, AT = {"group": "A", "further_groups": "B; C D"}, datetime.fromtimestamp(1_800_000_000, UTC)
BEGIN, PINS = {"showsNumber": True, "pin": "1", "language": "de"}, {"oldPin": "1", "code": "2", "newPin": "3"}
SHOWN = {"where": "…12", "number": "42", "attempt": 2, "reply": True}
# test_own_users.py makes these against a node.
OWNERS_CALLS = (
    *("AddUser", "GetUser", "DeleteUser", "AddToken"),
    *("ConfirmToken", "DeleteToken", "IssueRecoveryCodes", "ReportLost"),
)
# For each call: the program's fields, the request, the response, and the result.
CALLS = {
    "Assess": (
        WHO | {"needsFactor": True},
        SENT | {"needsFactor": True, "withoutPasskeys": True},
        challenges.Requirement(kind="REQUIREMENT_KIND_NO_FACTOR", rule="R", locked_until_ms=18 * 10**11, **GROUPS),
        {"accepted": False, "kind": "NO_FACTOR", "rule": "R", "lockeduntil": AT, "groups": ["A", "B", "C D"]},
    ),
    "Begin": (
        WHO | BEGIN | {"session": "abc", "method": "PHONE_CALL"},
        SENT | BEGIN | {"session": "YWJj", "method": "METHOD_PHONE_CALL"},
        challenges.Challenge(challenge_id="c", method=3, others=[1, 99, 4], until_ms=18 * 10**11, **SHOWN),
        SHOWN | {"challengeid": "c", "method": "TEXT_MESSAGE", "others": ["OATH_TOKEN", "APP"], "until": AT},
    ),
    "Await": (
        *[{"challengeId": "c", "attempt": 1}] * 2,
        challenges.Challenge(decision="DECISION_PENDING", advice=99, group="A"),
        {"accepted": False, "decision": "PENDING", "advice": "", "method": "", "groups": ["A"]},
    ),
    "Cancel": (*[{"challengeId": "c"}] * 2, challenges.CancelResponse(), {}),
    "RequestSetupLink": (
        WHO | {"needsFactor": True},
        SENT | {"needsFactor": True, "byEmail": True},
        RequestSetupLinkResponse(granted=True),
        {"granted": True},
    ),
    "Verify": (
        WHO | {"passcode": "1"},
        SENT | {"passcode": "1"},
        authentication.VerifyResponse(decision="DECISION_ACCEPT", advice="ADVICE_CHANGE_PIN", method=6, **GROUPS),
        {"accepted": True, "advice": "CHANGE_PIN", "method": "BYPASS", "groups": ["A", "B", "C D"]},
    ),
    "ChangePin": (WHO | PINS, SENT | PINS, authentication.ChangePinResponse(decision=1), {"changed": True}),
}


@both
async def test_each_call_of_the_contract_carries_its_fields(library, fake_cluster):
    assert {*CALLS, "GetStatus", *OWNERS_CALLS} == {*re.findall(r"rpc (\w+)", (EXAMPLES / "program.proto").read_text())}
    (node,) = fake_cluster.start(1)
    async with library.opened(fake_cluster.profile_path(), 30) as client:
        for method, (fields, request, response, expected) in CALLS.items():
            node.answers[method] = [response]
            result = await client.call(method, **fields)
            sent = MessageToDict(node.asked(method)[0])
            assert method == "Await" or sent.pop("requestId")
            assert sent == request
            for name, value in expected.items():
                assert (datetime.fromisoformat(result[name]) if value is AT else result[name]) == value


@both
async def test_an_invalid_request_is_not_sent(library, fake_cluster):
    (node,) = fake_cluster.start(1)
    wrong = [("Verify", {"passcode": "1" * 70_000}), ("Begin", {"method": "SMS"})]
    if library.language == "node":
        wrong += [("Assess", {"needs_factor": True}), ("Verify", {"user": ["anna"]}), ("Verify", {"passcode": 12345})]
    async with library.opened(fake_cluster.profile_path()) as client:
        for method, fields in wrong:
            with pytest.raises(Failed, match=r"^RefusedError INVALID_ARGUMENT"):
                await client.call(method, **WHO | fields)
    assert node.requests == []


@pytest.mark.parametrize(
    ("library", "ending", "kind"),
    [("node", "Close", "UnavailableError"), ("go", "Close", "UnavailableError"), ("go", "CancelContext", "Canceled")],
    indirect=["library"],
)
async def test_a_call_in_progress_can_be_ended(library, fake_cluster, ending, kind):
    (node,) = fake_cluster.start(1)
    node.answers["Verify"] = [HANG]
    async with library.opened(fake_cluster.profile_path(), 30) as client:
        waiting = asyncio.create_task(client.admits())
        while not (node.requests or waiting.done()):
            await asyncio.wait({waiting}, timeout=0.02)
        await client.call(ending)
        for call in (waiting, client.admits()):
            with pytest.raises(Failed, match=f"^{kind} CLOSED"):
                await call


@both
async def test_a_read_only_profile_with_one_name_for_all_nodes(library, fake_cluster, tmp_path):
    port, nodes = 0, fake_cluster.nodes
    for host in ("127.0.0.2", "127.0.0.3"):
        nodes.append(FakeNode(fake_cluster.authority, host, port, "nodes.test"))
        port, nodes[-1].incarnation = int(nodes[-1].endpoint.partition(":")[2]), f"2-{'2' * 32}"
    (tmp_path / "hosts").write_text("127.0.0.2 nodes.test other.test\n127.0.0.3 nodes.test other.test\n")
    folder = pointed(fake_cluster.profile_path().parent, f"nodes.test:{port}")
    mounts = f'mount --bind {tmp_path}/hosts /etc/hosts && mount --bind -o ro {folder} {folder} && exec "$@"'
    inside = ("unshare", "--map-root-user", "--mount", "sh", "-c", mounts, "sh")
    async with library.opened(folder, 30, inside) as client:
        for bad, good in (nodes, nodes[::-1], nodes):
            bad.answers["Verify"], good.answers["Verify"] = [HANG], [authentication.VerifyResponse(decision=1)]
            assert await client.admits()
    assert not (folder / "client.incarnation").exists()
    async with library.opened(pointed(folder, f"other.test:{port}", nodes[1].endpoint), 2, inside) as client:
        with pytest.raises(Failed, match=r"^UnavailableError"):  # the certificates have neither
            await client.admits()


def test_go_passes_gofmt_vet_and_staticcheck(go, tmp_path):
    packages("go-staticcheck")
    sources = {"watchword": CLIENTS / "go", "signin": EXAMPLES / "go"}
    for name, source in sources.items():
        shutil.copytree(source, tmp_path / "src" / name)
    variables = {"GO111MODULE": "off", "GOPATH": f"{tmp_path}:{DEBIANS}", "PATH": "/usr/bin:/bin"}
    assert run("gofmt", "-d", "src", HERE, cwd=tmp_path, **variables) == ""
    for linter in (("go", "vet"), (next(Path("/usr/bin").glob("*staticcheck")),)):
        run(*linter, *sources, cwd=tmp_path, **variables)


def test_node_passes_eslint_and_typescript(tmp_path):
    folder = shutil.copytree(CLIENTS / "node", tmp_path / "node", ignore=shutil.ignore_patterns("node_modules"))
    (folder / "node_modules").symlink_to(locked_modules(CLIENTS / "node"))
    for each in EXAMPLES.glob("*/*js"):  # ESLint reads these, but they have no types
        shutil.copy(each, folder / f"{each.stem}.mjs")
    run("npm", "run", "lint", cwd=folder)


def test_the_generated_files_are_current(tmp_path):
    """Run `sh clients/generate.sh` after a change of program.proto."""
    packages("protobuf-compiler", "protoc-gen-go")
    modules = str(locked_modules(CLIENTS / "node"))
    path = f"{Path(node_js()).parent}:/usr/bin:/bin"
    run("sh", CLIENTS / "generate.sh", tmp_path, cwd=tmp_path, PATH=path, NODE_PATH=modules)
    contract, code = "node/lib/descriptor.js", "go/internal/wire/watchword_client.pb.go"
    assert (tmp_path / contract).read_text() == (CLIENTS / contract).read_text()
    numbered = re.compile(r'`protobuf:"[^"]*"|\d+: +"\w+"')  # the rest depends on the generator's version
    assert numbered.findall((tmp_path / code).read_text()) == numbered.findall((CLIENTS / code).read_text())


def test_nodes_packages_are_pinned_by_hash_and_name_no_registry():
    locked = json.loads((CLIENTS / "node/package-lock.json").read_text())["packages"]
    assert locked.pop("")["dependencies"].keys() == {"@grpc/grpc-js", "@grpc/proto-loader", "smol-toml"}
    assert [name for name, entry in locked.items() if "resolved" in entry or "integrity" not in entry] == []


def test_nodes_package_has_the_number_of_the_release():
    packed = json.loads((CLIENTS / "node/package.json").read_text())["version"]
    assert packed == __version__.partition(".dev")[0], "run `npm version --no-git-tag-version NUMBER` in clients/node"
