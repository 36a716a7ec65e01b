"""Asks and instructs systemd without blocking the event loop."""

import asyncio
import os
from asyncio.subprocess import DEVNULL, PIPE, STDOUT
from contextlib import suppress
from typing import Final

from watchword.linux import pidfd_open

_PROPERTIES: Final = "ActiveState,UnitFileState,MainPID,Result,ExecMainCode,ExecMainStatus,StatusText,StatusErrno"


async def wait_for_exit(pid: int) -> None:
    """Returns when the process has ended."""
    loop = asyncio.get_running_loop()
    event = asyncio.Event()
    with suppress(ProcessLookupError):
        descriptor = pidfd_open(pid)
        loop.add_reader(descriptor, event.set)
        try:
            await event.wait()
        finally:
            loop.remove_reader(descriptor)
            os.close(descriptor)


async def properties(unit: str) -> dict[str, str]:
    _, text = await _ask("show", f"--property={_PROPERTIES}", unit)
    return dict(line.split("=", 1) for line in text.splitlines() if "=" in line)


async def systemctl(verb: str, unit: str) -> str:
    """Returns why it has failed, or ""."""
    code, text = await _ask(verb, unit)
    return (text.strip() or f"systemctl {verb} {unit} has failed") if code else ""


async def _ask(*arguments: str) -> tuple[int, str]:
    process = await asyncio.create_subprocess_exec(
        "/usr/bin/systemctl", "--no-ask-password", *arguments, stdin=DEVNULL, stdout=PIPE, stderr=STDOUT, env={}
    )
    try:
        text, _ = await process.communicate()
    finally:
        with suppress(ProcessLookupError):
            process.kill()
    return process.returncode or 0, text.decode(errors="replace")
