"""The generated code in `watchword/v1` is up to date with `proto/`."""

import sys
from pathlib import Path

import pytest

from tools.generate_proto import PACKAGE, ROOT, SETTINGS_PROTO, generate, with_declared_settings


@pytest.mark.skipif(sys.version_info >= (3, 15), reason="machine: the pinned generator needs Python 3.14")
def test_generated_code_is_current(tmp_path: Path) -> None:
    fresh = {file: (tmp_path / file).read_text() for file in generate(tmp_path)}
    present = {path.relative_to(ROOT): path.read_text() for path in (ROOT / PACKAGE).glob("*_pb2*")}
    assert present == fresh, "proto/ and watchword/v1 differ: run `make proto`"


def test_the_message_has_the_declared_settings() -> None:
    present = SETTINGS_PROTO.read_text(encoding="utf-8")
    assert present == with_declared_settings(present), "settings.proto and the declarations differ: run `make proto`"
