"""Code for five languages can be generated from proto/, with Debian's protoc and with a current one."""

import re
import sys
from pathlib import Path

import pytest

from tests.examples.programs import ROOT
from tests.support.client.libraries import run
from tests.support.conda_packages import conda_program
from tests.support.debian_packages import packages
from tests.support.long import long_except

PROTO = ROOT / "proto"
SOURCES = sorted(PROTO.glob("watchword/v1/*.proto"))
GENERATORS = (
    *("libprotobuf-dev", "protobuf-compiler", "protobuf-compiler-grpc", "protobuf-compiler-grpc-java-plugin"),
    *("protoc-gen-go", "protoc-gen-go-grpc"),
)
JAVA = ("--java_out=.", "--plugin=protoc-gen-grpc-java=/usr/bin/grpc_java_plugin", "--grpc-java_out=.")
PYTHON = ("--python_out=.", "--plugin=protoc-gen-grpc-python=/usr/bin/grpc_python_plugin", "--grpc-python_out=.")
# protoc has no generator for JavaScript. Node's gRPC makes its clients from these descriptors, or from the sources.
NODE = ("--descriptor_set_out=contract.pb", "--include_imports")
LOAD = """
const set = require('@grpc/proto-loader').loadFileDescriptorSetFromBuffer(require('fs').readFileSync(process.argv[1]))
console.log(require('@grpc/grpc-js').loadPackageDefinition(set).watchword.v1.Challenges.service.Assess.path)
"""


def generate(protoc: str, out: Path, *options: str) -> None:
    packages(*GENERATORS)
    run(protoc, f"-I{PROTO}", *options, *SOURCES, cwd=out, PATH="/usr/bin")


@pytest.mark.parametrize("which", long_except(["debian", "current"], "debian"))
def test_five_languages_are_generated_with_the_names_that_programs_use(which: str, node, tmp_path: Path) -> None:
    protoc = "/usr/bin/protoc" if which == "debian" else conda_program("libprotobuf", "7.35", "protoc")
    generate(protoc, tmp_path, "--go_out=.", "--go-grpc_out=.", "--csharp_out=.", *JAVA, *PYTHON, *NODE)
    expected = {
        "watchword/v1/authentication.pb.go": (
            "package watchwordv1",
            "genproto/googleapis/rpc/status",
        ),
        "watchword/v1/challenges_grpc.pb.go": ("func NewChallengesClient(",),
        "watchword/v1/AuthenticationOuterClass.java": ("class VerifyRequest ", "com.google.rpc.Status "),
        "watchword/v1/ChallengesGrpc.java": ("package watchword.v1;",),
        "Authentication.cs": ("namespace Watchword.V1 {", "global::Google.Rpc.Status "),
        "watchword/v1/challenges_pb2_grpc.py": ("class ChallengesStub",),
    }
    for name, parts in expected.items():
        text = (tmp_path / name).read_text()
        assert [part for part in parts if part not in text] == [], name
    load = "from watchword.v1 import challenges_pb2 as it; print(it.__file__, it.BeginRequest(pin='1').pin)"
    (tmp_path / "watchword/__init__.py").touch()
    assert run(sys.executable, "-c", load, cwd=tmp_path) == f"{tmp_path}/watchword/v1/challenges_pb2.py 1\n"
    loaded = run(
        node[0], "-e", LOAD, tmp_path / "contract.pb", cwd=Path(node[1]).parent / "node_modules/watchword-client"
    )
    assert loaded == "/watchword.v1.Challenges/Assess\n"


def test_every_file_has_the_same_go_package_and_no_option_that_renames_generated_code() -> None:
    options = {file.name: re.findall(r"^option .*", file.read_text(), re.MULTILINE) for file in SOURCES}
    assert options == {name: ['option go_package = "watchword/v1;watchwordv1";'] for name in options}


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.parametrize("contract", ["full", "small"])
def test_the_java_code_compiles_with_debians_packages(tmp_path: Path, contract) -> None:
    packages("default-jdk-headless", "libgrpc-java", "libprotobuf-java", "libgeronimo-annotation-1.3-spec-java")
    if contract == "full":
        generate("/usr/bin/protoc", tmp_path, *JAVA, str(PROTO / "google/rpc/status.proto"))
    else:
        packages(*GENERATORS)
        run("/usr/bin/protoc", f"-I{ROOT}/docs/examples", *JAVA, "program.proto", cwd=tmp_path)
        assert sum(len(each.read_text().splitlines()) for each in tmp_path.rglob("*.java")) < 35_000
    names = ("protobuf", "grpc-api", "grpc-stub", "grpc-protobuf", "guava", "geronimo-annotation-1.3-spec")
    libraries = ":".join(f"/usr/share/java/{name}.jar" for name in names)
    run("/usr/bin/javac", "-cp", libraries, "-d", "classes", *tmp_path.rglob("*.java"), cwd=tmp_path)
    assert (tmp_path / "classes/watchword/v1/ChallengesGrpc$ChallengesBlockingStub.class").exists()
