"""`watchword web …`: the configuration, signing keys, and people at Microsoft, with a stand-in for Graph."""

import io
import json
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

import httpx
import pytest
from cryptography.hazmat.primitives import serialization

from frontends.entra import checks, graph
from frontends.entra.service import DISCOVERY
from tests.support.client.fake_cluster import FakeCluster
from tests.support.services.certificates import Authority
from tests.support.web.entra import TENANT
from tests.support.web.entra_service import entra
from tests.support.web.graph import SECRET, Graph
from tests.support.web.in_process import BASE
from tools.main import run
from watchword.v1 import administration_pb2 as administration

Run = Callable[..., tuple[int, str, str]]


@pytest.fixture
def watchword(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Run:
    def watchword(*arguments: str, stdin: str = "") -> tuple[int, str, str]:
        monkeypatch.setattr("sys.stdin", io.StringIO(stdin))
        code = run(["web", *arguments])
        output = capsys.readouterr()
        return code, output.out, output.err

    return watchword


def test_the_values_for_microsoft(tmp_path: Path, watchword: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    site = entra(tmp_path)
    transport = httpx.ASGITransport(site.web.client.app)
    monkeypatch.setattr(checks, "check_all", partial(checks.check_all, transport=transport))
    code, out, _ = watchword("entra", "--config", str(tmp_path / "web.toml"))
    assert code == 0, out
    assert f"Discovery Endpoint: {BASE}{DISCOVERY}" in out
    assert f"{BASE}/entra/authorize" in out
    assert "NO" not in out


def test_a_check_that_fails(tmp_path: Path, watchword: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    entra(tmp_path)
    nothing = httpx.MockTransport(lambda _: httpx.Response(404))
    monkeypatch.setattr(checks, "check_all", partial(checks.check_all, transport=nothing))
    code, out, _ = watchword("entra", "--config", str(tmp_path / "web.toml"), "--json")
    found = json.loads(out)["checks"]
    assert (code, [each["is_fine"] for each in found]) == (1, [False, False])
    assert all(each["advice"] for each in found if not each["is_fine"])


def test_users_are_registered_at_microsoft(
    tmp_path: Path, watchword: Run, monkeypatch: pytest.MonkeyPatch, fake_cluster: FakeCluster
) -> None:
    entra(tmp_path, people="other,id-guest,guest\n")
    names = ["anna@example.org", "bert", "carl", "dora@example.org", "emil", *(f"u{n}@example.org" for n in range(30))]
    (node,) = fake_cluster.start(1)
    monkeypatch.setenv("WATCHWORD_PROFILE", str(fake_cluster.profile_path()))
    node.answers["ListUsers"] = [
        administration.ListUsersResponse(users=[administration.User(user_id=name) for name in names])
    ]
    microsoft = Graph(
        f"{BASE}{DISCOVERY}",
        accounts={
            "Anna@example.org": "anna",
            "bert.b@example.org": "Bert",
            "emil@example.org": "emil",
            "emil@other.example.org": "emil",  # the same short name in two domains
            "dora@example.org": "",
            "stranger@example.org": "",
            **{f"u{n}@example.org": "" for n in range(30)},
        },
        registered={"id-Anna@example.org"},
        refused={"id-dora@example.org"},
        busy=3,
    )
    monkeypatch.setattr(graph, "connect_to_graph", partial(graph.connect_to_graph, transport=microsoft.transport()))
    config = ("people", "--config", str(tmp_path / "web.toml"), "--application", "an id")

    code, out, err = watchword("entra", *config, "--json", stdin=f"{SECRET}\n")
    assert code == 0, err
    states = {each["user"]: each["state"] for each in json.loads(out)["people"]}
    assert states["anna@example.org"] == "registered"
    assert states["bert"] == states["dora@example.org"] == states["u29@example.org"] == "not registered"
    assert states["carl"] == states["emil"] == "no account"
    assert len(microsoft.registered) == 1

    code, out, err = watchword("entra", *config, "--register", "--bind", stdin=f"{SECRET}\n")
    assert code == 1
    assert out.splitlines()[1:4] == [
        "carl\t\tno account",
        "emil\t\tno account",
        "dora@example.org\tdora@example.org\trefused",
    ]
    assert "not enabled" in err
    assert len(microsoft.registered) == 32
    assert "id-stranger@example.org" not in microsoft.registered
    lines = (tmp_path / "people.csv").read_text().splitlines()
    assert f"{TENANT},id-bert.b@example.org,bert" in lines
    assert "other,id-guest,guest" in lines
    assert SECRET not in out + err

    microsoft.token_uses = 15
    microsoft.errors = {f"id-u{n}@example.org": status for n, status in enumerate((403, 429, 500))}
    code, out, err = watchword("entra", *config, "--json", stdin=f"{SECRET}\n")
    states = {each["user"]: each["state"] for each in json.loads(out)["people"]}
    assert (code, [states[f"u{n}@example.org"] for n in range(4)]) == (1, ["unknown"] * 3 + ["registered"])

    code, _, err = watchword("entra", *config, stdin="a wrong secret\n")
    assert (code, "refuses this application" in err) == (2, True)


def test_a_signing_key_is_new(tmp_path: Path, watchword: Run) -> None:
    file = tmp_path / "key.pem"
    assert watchword("signing-key", str(file))[0] == 0
    assert file.stat().st_mode & 0o777 == 0o600
    before = file.read_bytes()
    code, _, err = watchword("signing-key", str(file))
    assert (code, "exists already" in err, file.read_bytes() == before) == (1, True, True)


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        (('listen = ["127.0.0.1:8080"]', 'listen = ["192.0.2.1:8080"]'), "must not travel in plain text"),
        ((f'base = "{BASE}"', f'base = "{BASE}/"'), "base:"),
        ((f'base = "{BASE}"', 'base = "http://mfa.example.org"'), "base:"),
        ((f'base = "{BASE}"', f'base = "{BASE}/mfa"'), "a path or a final slash is not possible"),
        ((f'base = "{BASE}"', 'base = "https://MFA.example.org"'), "in lowercase"),
        (('issuer = "https://', 'issuer = "https://?'), "without spaces, ? or #"),
        (("[entra]", 'certificate_file = "web.pem"\n[entra]'), "belong together"),
        (("[entra]", 'proxies = ["a name"]\n[entra]'), "proxies"),
        (('signing_keys = ["file:entra.pem"]', 'signing_keys = ["file:state.key"]'), "must hold an RSA key"),
        (('people_file = "people.csv"', 'people_file = "keys.json"'), "must begin with the line"),
        (("[entra]", '[entra]\nca_file = "keys.json"'), "entra.ca_file"),
        (("[entra]", "[entra]\nunknown = 1"), "unknown"),
    ],
)
def test_wrong_configurations(
    tmp_path: Path, watchword: Run, fake_cluster: FakeCluster, change: tuple[str, str], problem: str
) -> None:
    entra(tmp_path)
    fake_cluster.start(1)
    file = tmp_path / "web.toml"
    text = file.read_text().replace('"client.toml"', f'"{fake_cluster.profile_path()}"')
    file.write_text(text)
    assert watchword("--config", str(file), "--check")[0] == 0
    file.write_text(text.replace(*change))
    code, _, err = watchword("--config", str(file), "--check")
    assert (code, problem in err, err.count("\n")) == (2, True, 1), err


def test_a_key_with_a_passphrase_is_refused_without_a_prompt(tmp_path: Path) -> None:
    entra(tmp_path)
    leaf = Authority().leaf()
    key = serialization.load_pem_private_key(leaf.key_pem, None).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.BestAvailableEncryption(b"words")
    )
    (tmp_path / "web.pem").write_bytes(leaf.certificate_pem)
    (tmp_path / "web.key").touch(0o600)
    (tmp_path / "web.key").write_bytes(key)
    file = tmp_path / "web.toml"
    file.write_text('certificate_file = "web.pem"\nkey = "file:web.key"\n' + file.read_text())
    command = [sys.executable, "-m", "tools.main", "web", "--config", str(file), "--check"]
    # Without a terminal, OpenSSL would prompt on standard error.
    ended = subprocess.run(
        command, input="words\n", capture_output=True, text=True, check=False, start_new_session=True
    )
    assert (ended.returncode, "without a passphrase" in ended.stderr, "Enter" in ended.stderr) == (2, True, False)
