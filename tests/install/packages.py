"""The packages and the archive of this checkout, as packaging/builder makes them."""

import functools
import sys
import tempfile
from pathlib import Path

from tests.install.bases import ROOT, call

# It is deleted when the process ends.
_scratch = functools.cache(tempfile.TemporaryDirectory)


@functools.cache
def build(kind: str, *options: str) -> Path:
    """The main file of `make KIND`, built once in each run of the tests."""
    out = Path(tempfile.mkdtemp(dir=_scratch().name))
    call(sys.executable, ROOT / "packaging/builder", kind, "--out", out, *options)
    return next(out.glob("watchword_*"))


def built(*, version: str | None = None) -> Path:
    """The package `watchword`, which fits every release. `version` replaces that of the checkout."""
    return build("deb", "--fast", *(["--version", version] if version else []))


def voice(package: Path) -> Path:
    """The package `watchword-voice` of the same build."""
    return package.with_name(package.name.replace("watchword_", "watchword-voice_"))
