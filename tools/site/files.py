"""Reads the site file or the rule file from an operator: from a path, or from an editor."""

import asyncio
import os
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

from tools.output import ExitCode
from watchword.errors import InvalidArgument, WatchwordError


def read_file(file: Path) -> bytes:
    """The contents of a file of at most 1 MiB. Raises InvalidArgument."""
    from watchword.parts import CONTENT_BYTES_MAX

    try:
        with file.open("rb") as opened:
            data = opened.read(CONTENT_BYTES_MAX + 1)
    except OSError as error:
        raise InvalidArgument(f"{file} can't be read ({error.strerror})", advice="check its name") from error
    if len(data) > CONTENT_BYTES_MAX:
        raise InvalidArgument(f"{file} is larger than 1 MiB", advice="name a smaller file")
    return data


def edit_and_store(
    noun: str, get: Callable[[], Coroutine[Any, Any, str]], put: Callable[[bytes], Coroutine[Any, Any, ExitCode]]
) -> ExitCode:
    """Open the text of `get` in the editor, and pass the result to `put`. `noun` is the group of commands."""
    text = asyncio.run(get())
    with tempfile.NamedTemporaryFile("w", encoding="utf-8", prefix=f"{noun}-", suffix=".toml", delete=False) as file:
        file.write(text)
    path = Path(file.name)
    editor = os.environ.get("VISUAL") or os.environ.get("EDITOR") or "vi"
    try:
        failed = subprocess.run([*shlex.split(editor), str(path)], check=False).returncode  # noqa: S603 - the user's own
    except OSError, ValueError:
        failed = True
    try:
        if failed:
            raise InvalidArgument(
                f"the editor {editor} has failed", advice=f"set EDITOR, or use `watchword {noun} apply`"
            )
        code = asyncio.run(put(read_file(path)))
    except WatchwordError as error:
        error.advice = f"{error.advice}; your text is in {path}"
        raise
    if code is ExitCode.OK:
        path.unlink()
    else:
        print(f"your text is in {path}", file=sys.stderr)
    return code
