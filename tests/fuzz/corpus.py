"""The targets and their stored inputs: a minimised corpus for each target, and the inputs that once made it fail."""

import importlib
from collections.abc import Iterator
from pathlib import Path
from typing import Protocol, cast

HERE = Path(__file__).resolve().parent
TARGETS = (
    "archive",
    "certificates",
    "commands",
    "configuration",
    "data_file",
    "directory",
    "frames",
    "handlers",
    "http",
    "http2",
    "imports",
    "join_token",
    "journal",
    "key_texts",
    "ldap_proxy",
    "radius",
    "saml",
    "sealed",
    "smpp",
    "upstream",
    "web",
    "words",
)
INPUT_BYTES_MAX = 2048
SUFFIX = ".input"


class Target(Protocol):
    """A module in `targets`. `seeds`: real values, by a descriptive name."""

    def fuzz_one(self, data: bytes) -> None:
        """Runs one input. Any exception is a defect."""

    def seeds(self) -> dict[str, bytes]: ...


def load(name: str) -> Target:
    assert name in TARGETS, f"no target {name}; there are {', '.join(TARGETS)}"
    return cast("Target", importlib.import_module(f"tests.fuzz.targets.{name}"))


def corpus_of(name: str) -> Path:
    return HERE / "corpus" / name


def regressions_of(name: str) -> Path:
    return HERE / "regressions" / name


def inputs(name: str) -> Iterator[Path]:
    for directory in (corpus_of(name), regressions_of(name)):
        if directory.is_dir():
            yield from sorted(directory.iterdir())


def write_seeds(name: str, directory: Path) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    for title, data in load(name).seeds().items():
        (directory / (title.replace(" ", "-").lower() + SUFFIX)).write_bytes(data)
