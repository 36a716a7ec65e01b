"""The client library is a distribution of its own: it requires six others, and nothing of the server."""

import tomllib
import zipfile
from pathlib import Path

import pytest

from tests.support.client.fake_cluster import FakeCluster
from tests.support.packaging.environments import ROOT, Environment, repository, run, source_distribution, wheel
from watchword.v1 import authentication_pb2, authentication_pb2_grpc

REQUIRED = ("cryptography", "googleapis-common-protos", "grpcio", "h2", "protobuf", "tomli", "webencodings")

SIGN_IN = """
import sys
from pathlib import Path
from watchword.blocking import BlockingClient
from watchword.profile import load_profile

with BlockingClient(load_profile(Path(sys.argv[1]))) as client:
    print(client.verify("alice", "123456").decision)
"""


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    return repository(tmp_path / "checkout")


@pytest.mark.long
def test_installed_from_a_git_address_it_signs_a_user_in(
    checkout: Path, tmp_path: Path, fake_cluster: FakeCluster
) -> None:
    environment = Environment(tmp_path / "environment", *REQUIRED)
    environment.install(wheel(f"git+{checkout.as_uri()}#subdirectory=watchword", tmp_path / "wheel"))

    [node] = fake_cluster.start(1)
    node.answers["Verify"] = [authentication_pb2.VerifyResponse(decision=authentication_pb2.DECISION_ACCEPT)]
    assert run(environment.python, "-c", SIGN_IN, fake_cluster.profile_path(), cwd=tmp_path) == "ACCEPT\n"


def test_its_source_distribution_builds_a_complete_wheel(checkout: Path, tmp_path: Path) -> None:
    archive = source_distribution(checkout / "watchword", tmp_path / "archive")
    with zipfile.ZipFile(wheel(archive, tmp_path / "wheel")) as packed:
        names = {name for name in packed.namelist() if not name.startswith("watchword-")}
    sources = [path for path in (ROOT / "watchword").rglob("*") if path.suffix in {".py", ".pyi", ".typed"}]
    assert names == {str(path.relative_to(ROOT)) for path in sources}


def test_it_requires_the_versions_that_the_generated_code_accepts() -> None:
    project = tomllib.loads((ROOT / "watchword" / "pyproject.toml").read_text())["project"]
    generated = (ROOT / "watchword" / "v1" / "authentication_pb2.py").read_text()
    protobuf = generated.partition("# Protobuf Python Version: ")[2].partition("\n")[0]
    grpcio = authentication_pb2_grpc.GRPC_GENERATED_VERSION
    assert {f"grpcio>={grpcio}", f"protobuf>={protobuf}"} < set(project["dependencies"])


def test_its_licence_is_the_projects() -> None:
    assert (ROOT / "watchword" / "LICENSE").read_text() == (ROOT / "LICENSE").read_text()
