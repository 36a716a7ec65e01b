"""`watchword client …` against a fake node that signs as a cluster does."""

import io
import json
import shutil
import stat
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization

from agent.machine.client_files import profile_text, replace_certificate, stage_client_files
from cluster.node.certificates.authority import IssuingAuthority
from cluster.node.certificates.x509 import client_identity, days_left, make_issuing, make_root, sign_client
from cluster.services.errors import CallError, ErrorKind, invalid
from tests.support.client.fake_cluster import FakeCluster, FakeNode
from tools.cluster import renewal
from tools.main import run
from watchword.credentials import load_credentials
from watchword.errors import CredentialsError, InvalidArgument
from watchword.profile import load_profile
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import cluster_pb2 as cluster

CLUSTER_ID = "c0" * 16
NOW_MS = time.time_ns() // 1_000_000
DAY_MS = 86_400_000
ROOT = make_root(CLUSTER_ID, NOW_MS)
ISSUING = make_issuing(ROOT, CLUSTER_ID, NOW_MS)
Run = Callable[..., tuple[int, str, str]]


@pytest.fixture
def node(fake_cluster: FakeCluster) -> FakeNode:
    return fake_cluster.start(1)[0]


@pytest.fixture
def watchword(
    fake_cluster: FakeCluster,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    node: FakeNode,
    tmp_path: Path,
) -> Run:
    """Run a command line in an empty directory; returns exit code, standard output and standard error."""
    monkeypatch.setenv("WATCHWORD_PROFILE", str(fake_cluster.profile_path().absolute()))
    (tmp_path / "here").mkdir()
    monkeypatch.chdir(tmp_path / "here")

    def watchword(*arguments: str, stdin: bytes = b"") -> tuple[int, str, str]:
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(stdin)))
        code = run(arguments)
        output = capsys.readouterr()
        return code, output.out, output.err

    return watchword


def signed(csr: bytes, name: str) -> bytes:
    key = serialization.load_der_public_key(IssuingAuthority().requested_key(csr))
    return sign_client(
        ISSUING,
        key,  # type: ignore[arg-type]
        identity=client_identity(CLUSTER_ID, name).uri,
        serial=7,
        issued_ms=NOW_MS,
        until_ms=NOW_MS + 730 * DAY_MS,
    )


def client_of(name: str, **fields: Any) -> administration.Client:
    certificate = administration.Certificate(serial="07", issued_ms=NOW_MS, valid_until_ms=NOW_MS + 730 * DAY_MS)
    return administration.Client(
        name=name,
        identity=f"watchword://{CLUSTER_ID}/client/{name}",
        roles=[administration.ROLE_FRONTEND],
        created_ms=NOW_MS,
        created_by=f"watchword://{CLUSTER_ID}/client/boss",
        certificates=[certificate],
        **fields,
    )


def sign(request: administration.AddClientRequest) -> administration.AddClientResponse:
    return administration.AddClientResponse(
        client=client_of(request.name),
        certificate_chain=signed(request.csr, request.name),
        root_certificate=ROOT.chain_pem,
    )


def test_add_writes_a_profile_that_can_be_used(watchword: Run, node: FakeNode) -> None:
    node.answers["AddClient"] = [sign]
    code, out, err = watchword(
        "client", "add", "radius", "--role", "frontend", "--role", "auditor", "--out", "radius.d"
    )
    assert (code, err) == (0, "")
    assert "radius.d/client.toml" in out
    (request,) = node.asked("AddClient")
    assert list(request.roles) == [administration.ROLE_FRONTEND, administration.ROLE_AUDITOR]
    assert b"PRIVATE" not in request.SerializeToString()
    directory = Path("radius.d")
    assert sorted(path.name for path in directory.iterdir()) == ["ca.pem", "client.toml", "radius.key", "radius.pem"]
    assert stat.S_IMODE(directory.stat().st_mode) == 0o700
    assert {stat.S_IMODE(path.stat().st_mode) for path in directory.iterdir()} == {0o600}
    moved = directory.rename("elsewhere")
    profile = load_profile(moved / "client.toml")
    assert profile.endpoints == (node.endpoint,)
    assert profile.kek_file is None
    from datetime import UTC, datetime

    credentials = load_credentials(profile, datetime.now(UTC))
    assert credentials.ca == ROOT.chain_pem
    assert [path.name for path in Path().iterdir()] == ["elsewhere"], "no temporary file is left"


@pytest.mark.parametrize("through_load_balancer", [False, True])
def test_a_new_profile_names_all_nodes(watchword: Run, node: FakeNode, through_load_balancer: bool) -> None:
    """Also those that have joined since the operator's own profile was made."""
    node.answers["AddClient"] = [sign]
    own = "vpn-1.example:7400" if through_load_balancer else node.endpoint
    node.answers["GetStatus"] = [
        cluster.GetStatusResponse(
            node=cluster.NodeStatus(id="vpn-1", member_id="1", address=own),
            peers=[cluster.NodeStatus(id="vpn-2", member_id="2", address="vpn-2.example:7400")],
        )
    ]
    assert watchword("client", "add", "radius", "--role", "frontend")[0] == 0
    further = () if through_load_balancer else ("vpn-2.example:7400",)
    assert load_profile(Path("radius/client.toml")).endpoints == (node.endpoint, *further)


def test_add_without_out_makes_a_directory_with_the_clients_name(watchword: Run, node: FakeNode) -> None:
    node.answers["AddClient"] = [sign]
    code, out, _ = watchword("client", "add", "radius", "--role", "frontend", "--json")
    document = json.loads(out)
    assert code == 0
    assert (document["name"], document["roles"], document["state"]) == ("radius", ["frontend"], "active")
    assert document["profile"] == "radius/client.toml"
    assert document["valid_until_ms"] == NOW_MS + 730 * DAY_MS
    assert (Path("radius") / "radius.key").exists()


@pytest.mark.parametrize(
    ("answer", "code", "says"),
    [
        (CallError(ErrorKind.CLIENT_EXISTS, "vpn"), 1, "revoke that one first"),
        (CallError(ErrorKind.ROLES_CHANGED), 2, "NOT_ALLOWED"),
        (CallError(ErrorKind.NO_QUORUM), 3, "client list"),
        (CallError(ErrorKind.INTERNAL), 4, "INTERNAL"),
    ],
)
def test_add_that_fails_leaves_no_files(watchword: Run, node: FakeNode, answer: Any, code: int, says: str) -> None:
    node.answers["AddClient"] = [answer]
    got, out, err = watchword("--json", "client", "add", "radius", "--role", "frontend")
    assert (got, out) == (code, "")
    assert says in err
    assert list(Path().iterdir()) == []


def test_add_sends_no_request_if_the_directory_is_not_writable(watchword: Run, node: FakeNode, tmp_path: Path) -> None:
    Path("full").mkdir()
    Path("full/letter").write_text("dear")
    for arguments in (["radius", "--out", "full"], ["radius", "--out", "no/such/parent"], ["ca"], ["a/b"], [".."]):
        code, out, err = watchword("client", "add", *arguments, "--role", "frontend")
        assert (code, out) == (2, "")
        assert err.count("\n") == 1
    assert node.requests == []
    assert [path.name for path in Path("full").iterdir()] == ["letter"]


def test_add_signs_a_request_from_a_file(watchword: Run, node: FakeNode, tmp_path: Path) -> None:
    node.answers["AddClient"] = [sign]
    with stage_client_files(tmp_path / "x", "radius") as files:
        request = files.request
    Path("radius.csr").write_bytes(request)
    code, out, _ = watchword("client", "add", "radius", "--role", "frontend", "--csr", "radius.csr")
    assert code == 0
    assert len(x509.load_pem_x509_certificates(out.encode())) == 2
    code, out, _ = watchword("client", "add", "radius", "--role", "frontend", "--csr", "-", "--json", stdin=request)
    document = json.loads(out)
    assert code == 0
    assert document["ca"] == ROOT.chain_pem.decode()
    assert document["certificate"].startswith("-----BEGIN CERTIFICATE-----")
    assert [path.name for path in Path().iterdir()] == ["radius.csr"]


def test_add_refuses_an_invalid_request(watchword: Run, node: FakeNode) -> None:
    node.answers["AddClient"] = [invalid("csr", "must be a certificate signing request in PEM")]
    Path("huge.csr").write_bytes(b"x" * 20_000)
    Path("small.csr").write_bytes(b"x")
    for file in ("huge.csr", "small.csr", "none.csr"):
        code, out, err = watchword("client", "add", "radius", "--role", "frontend", "--csr", file)
        assert (code, out) == (2, "")
        assert err.count("\n") == 1
    both = watchword("client", "add", "radius", "--role", "frontend", "--csr", "small.csr", "--out", "x")
    assert both[0] == 2
    assert len(node.requests) == 1


@pytest.mark.parametrize("arguments", [["radius"], ["radius", "--role", "king"]])
def test_add_needs_a_known_role(watchword: Run, node: FakeNode, arguments: list[str]) -> None:
    code, out, err = watchword("client", "add", *arguments)
    assert (code, out) == (2, "")
    assert err.startswith("watchword: ")
    assert node.requests == []


def test_list_shows_all_pages_and_the_state_of_each_client(watchword: Run, node: FakeNode) -> None:
    first = administration.ListClientsResponse(clients=[client_of("radius")], next_page_token="more")
    gone = client_of("vpn", revoked_ms=NOW_MS, revoked_by=f"watchword://{CLUSTER_ID}/client/boss")
    over = client_of("old")
    over.certificates[0].valid_until_ms = NOW_MS - 1
    founder = administration.Client(name="developer", roles=[administration.ROLE_OPERATOR])
    second = administration.ListClientsResponse(clients=[gone, over, founder])
    node.answers["ListClients"] = [first, second]
    code, out, _ = watchword("client", "list", "--json")
    document = json.loads(out)
    assert code == 0
    assert [(each["name"], each["state"]) for each in document["clients"]] == [
        ("radius", "active"),
        ("vpn", "revoked"),
        ("old", "expired"),
        ("developer", "active"),
    ]
    assert document["clients"][3]["valid_until_ms"] is None
    assert document["clients"][0]["certificates"] == [
        {"serial": "07", "issued_ms": NOW_MS, "valid_until_ms": NOW_MS + 730 * DAY_MS}
    ]
    node.answers["ListClients"] = [second]
    code, out, _ = watchword("client", "list")
    assert out.splitlines()[1].split("\t")[:3] == ["vpn", "frontend", "revoked"]


def test_revoke(watchword: Run, node: FakeNode) -> None:
    node.answers["RevokeClient"] = [administration.RevokeClientResponse()]
    assert watchword("client", "revoke", "radius") == (0, "revoked radius\n", "")
    assert node.asked("RevokeClient")[0].name == "radius"
    for answer in (CallError(ErrorKind.NO_SUCH_CLIENT, "vpn"), CallError(ErrorKind.LAST_OPERATOR, "vpn")):
        node.answers["RevokeClient"] = [answer]
        assert watchword("client", "revoke", "radius")[0] == 1


def renewed(request: administration.RenewClientRequest) -> administration.RenewClientResponse:
    return administration.RenewClientResponse(
        client=client_of("alice"), certificate_chain=signed(request.csr, "alice"), root_certificate=ROOT.chain_pem
    )


def test_renew_replaces_the_certificate_file(watchword: Run, node: FakeNode, fake_cluster: FakeCluster) -> None:
    profile = load_profile(fake_cluster.profile_path())
    before, key = profile.certificate_file.read_bytes(), profile.key_file.read_bytes()
    node.answers["RenewClient"] = [renewed]
    code, out, _ = watchword("client", "renew")
    assert code == 0
    assert out.startswith("renewed alice, valid until ")
    after = profile.certificate_file.read_bytes()
    assert after != before
    assert profile.key_file.read_bytes() == key
    old, new = x509.load_pem_x509_certificate(before), x509.load_pem_x509_certificate(after)
    assert old.public_key() == new.public_key()


def test_renew_asks_for_no_certificate_that_it_cannot_store(watchword: Run, node: FakeNode, monkeypatch) -> None:
    def read_only(*_: object, **__: object) -> None:
        raise OSError(30, "Read-only file system")

    node.answers["RenewClient"] = [renewed]
    with monkeypatch.context() as patch:
        patch.setattr("agent.machine.client_files._write", read_only)
        patch.setattr(Path, "unlink", read_only)
        code, _, error = watchword("client", "renew")
    assert (code, node.asked("RenewClient")) == (2, [])
    assert "renew a copy" in error


def test_a_timer_renews_what_ends_soon_on_this_machine(
    watchword: Run, node: FakeNode, fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """One broken profile keeps no other service from going on after its two years."""
    machine, restarted = tmp_path / "machine", []
    services = [
        machine / "var/lib" / name for name in ("watchword-radius", "watchword-web", "watchword-connector/mail")
    ]
    for directory in (*services, machine / "etc/watchword/oncall"):
        shutil.copytree(fake_cluster.profile_path().parent, directory)
    own = load_profile(services[0] / "client.toml")
    load_profile(services[1] / "client.toml").certificate_file.unlink()
    monkeypatch.setattr(renewal, "ROOT", machine)
    monkeypatch.setattr(renewal.subprocess, "run", lambda command, **_: restarted.append(command[1:]))
    node.answers["RenewClient"] = [renewed]
    for times, services_restarted in ((3, ["watchword-radius", "watchword-connector@mail"]), (0, [])):
        code, out, _ = watchword("client", "renew", "--services", "--json")
        found = json.loads(out)["profiles"]
        assert (code, len(found), sum(each["renewed"] for each in found)) == (2, 4, times)
        assert [each["unit"] for each in found if "error" in each] == ["watchword-web"]
        assert restarted == [["try-restart", unit] for unit in services_restarted]
        restarted.clear()
    assert days_left(own.certificate_file.read_bytes(), NOW_MS) > 700


def test_a_certificate_file_is_replaced_in_one_step(tmp_path: Path) -> None:
    with pytest.raises(CredentialsError, match="cannot be replaced"):
        replace_certificate(tmp_path / "nowhere" / "a.pem", b"new")
    file = tmp_path / "a.pem"
    file.write_bytes(b"old")
    file.chmod(0o640)
    replace_certificate(file, b"new")
    assert file.read_bytes() == b"new"
    assert file.stat().st_mode & 0o777 == 0o640, "another user's program may read it"
    assert [path.name for path in tmp_path.iterdir()] == ["a.pem"]


def test_a_failing_disk_leaves_no_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(_descriptor: int) -> None:
        raise OSError(28, "No space left on device")

    def make() -> None:
        with stage_client_files(tmp_path / "radius", "radius") as files:
            monkeypatch.setattr("os.fsync", full)
            files.finish(b"chain", b"root", ["a:1"])

    with pytest.raises(InvalidArgument, match="cannot be written"):
        make()
    assert list(tmp_path.iterdir()) == []


def test_a_profile_names_files_in_its_own_directory() -> None:
    assert profile_text(["a:1", "[::1]:2"], "radius") == (
        'endpoints = ["a:1","[::1]:2"]\nca_file = "ca.pem"\ncertificate_file = "radius.pem"\nkey_file = "radius.key"\n'
    )
