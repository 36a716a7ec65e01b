"""Generates `watchword/v1/*_pb2*.py` and their type stubs from `proto/`. Run it as `make proto`."""

import importlib.resources
import shutil
import sys
import tempfile
from pathlib import Path

from google.protobuf.descriptor_pb2 import FileDescriptorSet
from grpc_tools import protoc

ROOT = Path(__file__).resolve().parent.parent
PACKAGE = Path("watchword/v1")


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
    )
    return sorted(path.relative_to(output) for path in output.rglob("*") if path.is_file())


def descriptors() -> FileDescriptorSet:
    """The contract with its comments."""
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory) / "descriptors"
        _compile(f"--descriptor_set_out={file}", "--include_source_info")
        return FileDescriptorSet.FromString(file.read_bytes())


def _compile(*outputs: str) -> None:
    sources = sorted((ROOT / "proto" / PACKAGE).glob("*.proto"))
    paths = (f"--proto_path={each}" for each in (ROOT / "proto", importlib.resources.files("grpc_tools") / "_proto"))
    if protoc.main(["protoc", *paths, *outputs, *map(str, sources)]) != 0:
        raise GenerationError("protoc failed: correct the file and line that it names above")


def main() -> None:
    with tempfile.TemporaryDirectory() as directory:
        files = generate(Path(directory))
        for stale in (ROOT / PACKAGE).glob("*_pb2*"):
            stale.unlink()
        for file in files:
            shutil.copyfile(Path(directory) / file, ROOT / file)
            print(file)


if __name__ == "__main__":
    main()
