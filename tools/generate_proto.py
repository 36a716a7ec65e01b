"""Generates `watchword/v1/*_pb2*.py` and their type stubs from `proto/`. Run it as `make proto`.

It first writes the fields of the message `Settings` into `proto/`, from the declarations of the settings.

Generated code refuses libraries that are older than its generator. So that the client fits into existing applications,
the oldest generator for Python 3.14 is installed in a folder of its own. It has no build for 3.15.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from hashlib import sha256
from pathlib import Path

from google.protobuf.descriptor_pb2 import FileDescriptorSet

from cluster.state.settings.declarations import DECLARATIONS, SWITCH, TextForm, is_choice

ROOT = Path(__file__).resolve().parent.parent
PACKAGE = Path("watchword/v1")
REQUIREMENTS = ROOT / "proto/requirements.txt"
SETTINGS_PROTO = ROOT / "proto" / PACKAGE / "settings.proto"
_SETTINGS_MESSAGE = re.compile(r"^message Settings \{\n.*?^\}\n", re.DOTALL | re.MULTILINE)
_GENERATED = "  // `make proto` writes these fields from cluster/state/settings/declarations.py.\n\n"
_RETIRED = """
  // Retired: these can only be set to the value that a new cluster has. They keep another one only while an upgraded
  // cluster holds its command version.
"""


class GenerationError(Exception):
    """protoc rejected a proto file. Its own message is on standard error."""


def generate(output: Path) -> list[Path]:
    """Write the generated files to the existing directory `output`; return their paths relative to it, sorted."""
    # mypy-protobuf's plugins are beside the interpreter, which may be outside of PATH.
    scripts = Path(sys.executable).parent
    _compile(
        f"--plugin=protoc-gen-mypy={scripts / 'protoc-gen-mypy'}",
        f"--plugin=protoc-gen-mypy_grpc={scripts / 'protoc-gen-mypy_grpc'}",
        f"--python_out={output}",
        f"--mypy_out=quiet:{output}",
        f"--grpc_python_out={output}",
        f"--mypy_grpc_out=quiet:{output}",
        generator=_install_generator(),
    )
    return sorted(path.relative_to(output) for path in output.rglob("*") if path.is_file())


def descriptors() -> FileDescriptorSet:
    """The contract with its comments."""
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory) / "descriptors"
        _compile(f"--descriptor_set_out={file}", "--include_source_info")
        return FileDescriptorSet.FromString(file.read_bytes())


def with_declared_settings(proto: str) -> str:
    """Return the text of settings.proto with one field for each declared setting.

    Fields keep their order, in which `watchword settings show` lists them, and new ones come last.
    """
    (message,) = _SETTINGS_MESSAGE.findall(proto)
    present = re.findall(r"(\w+) = \d+;", message)
    names = [name for name in dict.fromkeys((*present, *DECLARATIONS)) if name in DECLARATIONS]
    offered = "".join(_format_field(name) for name in names if not DECLARATIONS[name].is_retired)
    retired = "".join(_format_field(name) for name in names if DECLARATIONS[name].is_retired)
    return proto.replace(message, f"message Settings {{\n{_GENERATED}{offered}{_RETIRED}{retired}}}\n")


def _format_field(name: str) -> str:
    declaration = DECLARATIONS[name]
    if is_choice(name):
        field_type = name.title().replace("_", "")  # an enumeration, written by hand above the message
    elif isinstance(declaration.allowed, TextForm):
        field_type = "string"
    elif declaration.allowed == SWITCH:
        field_type = "bool"
    elif name.endswith("_ms"):
        field_type = "uint64"
    else:
        field_type = "uint32"
    return f"  optional {field_type} {name} = {declaration.number};\n"


def _install_generator() -> Path:
    folder = Path(sys.prefix, f"generator-{sha256(REQUIREMENTS.read_bytes()).hexdigest()[:8]}")
    if not (folder / "grpc_tools").exists():
        options = ("--quiet", "--no-deps", "--require-hashes", f"--target={folder}", f"--requirement={REQUIREMENTS}")
        subprocess.run([sys.executable, "-m", "pip", "install", *options], check=True)  # noqa: S603 - fixed words
    return folder


def _compile(*outputs: str, generator: Path = ROOT) -> None:
    """Python prefers a `grpc_tools` in the folder `generator` to that of the environment."""
    sources = map(str, sorted((ROOT / "proto" / PACKAGE).glob("*.proto")))
    command = [sys.executable, "-m", "grpc_tools.protoc", f"--proto_path={ROOT / 'proto'}", *outputs, *sources]
    if subprocess.run(command, cwd=generator, check=False).returncode:  # noqa: S603 - our own files
        raise GenerationError("protoc failed: correct the file and line that it names above")


def main() -> None:
    SETTINGS_PROTO.write_text(with_declared_settings(SETTINGS_PROTO.read_text(encoding="utf-8")), encoding="utf-8")
    with tempfile.TemporaryDirectory() as directory:
        files = generate(Path(directory))
        for stale in (ROOT / PACKAGE).glob("*_pb2*"):
            stale.unlink()
        for file in files:
            shutil.copyfile(Path(directory) / file, ROOT / file)
            print(file)


if __name__ == "__main__":
    main()
