"""Collects the files of a support bundle. A part that can't be collected is named, and never stops the others."""

import asyncio
import io
import os
import platform
import subprocess
import sys
import tarfile
import time
from collections.abc import Awaitable, Mapping, Sequence
from contextlib import suppress
from importlib.metadata import distributions
from pathlib import Path
from typing import Final

from agent.directory import load_kept
from agent.machine import sealing
from agent.machine.host import Host
from frontends.site.reading import parse_site_file
from tools.session import Session
from tools.site.commands import shown_site
from tools.support.redaction import redact, site_text
from watchword.errors import Unavailable, WatchwordError
from watchword.v1.site_pb2 import Delivery
from watchword.version import __version__

COMMAND_S: Final = 180.0
LOG_BYTES_MAX: Final = 8 << 20
JOURNAL: Final = (
    *("/usr/bin/journalctl", "--unit=watchword*", "--lines=20000"),
    *("--output=short-iso", "--no-pager", "--quiet"),
)


async def collect_files(session: Session, host: Host, logs: Sequence[Path]) -> tuple[dict[str, str], dict[str, str]]:
    """Return the redacted files by name, and for each missing file the reason."""
    kept = await asyncio.to_thread(_last_good, host)

    def run_own_command(*words: str) -> Awaitable[str]:
        return asyncio.to_thread(
            _output, sys.executable, "-P", "-m", "tools.main", *session.arguments(*words, "--json")
        )

    parts: dict[str, Awaitable[str]] = {
        "versions.txt": asyncio.to_thread(_versions),
        "status.json": run_own_command("status"),
        "machines.json": run_own_command("machine", "list"),
        "site-check.json": run_own_command("site", "check"),
        "diagnose.json": run_own_command("diagnose", "--config", str(host.config)),
        "site.toml": _site(session, kept),
        "journal.log": asyncio.to_thread(_output, *JOURNAL),
        **{f"log-{number}.log": asyncio.to_thread(_end_of, path) for number, path in enumerate(logs, 1)},
    }
    secrets = await asyncio.to_thread(_secrets, host, kept)
    files = {}
    missing = {}
    for name, result in zip(parts, await asyncio.gather(*parts.values(), return_exceptions=True), strict=True):
        if isinstance(result, str):
            files[name] = redact(result, secrets)
        elif isinstance(result, WatchwordError | OSError | subprocess.SubprocessError):
            missing[name] = redact(str(result), secrets)
        else:
            raise result
    if missing:
        files["missing.txt"] = "".join(f"{name}: {why}\n" for name, why in missing.items())
    return files, missing


def archive_of(files: Mapping[str, str]) -> bytes:
    """Pack the files as .tar.gz."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as archive:
        for name, text in files.items():
            entry = tarfile.TarInfo(f"watchword-support/{name}")
            data = text.encode(errors="replace")
            entry.size = len(data)
            entry.mode = 0o600
            entry.mtime = int(time.time())
            archive.addfile(entry, io.BytesIO(data))
    return packed.getvalue()


def _last_good(host: Host) -> Delivery:
    with suppress(OSError):  # only root may read it
        if kept := load_kept(host.agent):
            return Delivery.FromString(kept.delivery)
    return Delivery()


def _secrets(host: Host, kept: Delivery) -> list[bytes]:
    """The secrets that this machine has, which are those that its logs could contain."""
    found = [value for each in kept.secrets for value in (each.value, each.previous)]
    with suppress(OSError, WatchwordError):
        found.append(sealing.stored(host))
    return found


async def _site(session: Session, kept: Delivery) -> str:
    try:
        async with session.client() as client:
            revision, text = await shown_site(client)
    except WatchwordError:
        if not kept.revision:
            raise
        return f"# Revision {kept.revision}, from this machine's agent.\n{site_text(parse_site_file(kept.file))}"
    return f"# Revision {revision}\n{site_text(parse_site_file(text.encode()))}"


def _versions() -> str:
    system = platform.platform()
    with suppress(OSError):
        system += f", {platform.freedesktop_os_release()['PRETTY_NAME']}"
    libraries = sorted({f"{each.name} {each.version}" for each in distributions()}, key=str.lower)
    return "\n".join([f"Watchword {__version__}", f"Python {platform.python_version()}", system, "", *libraries, ""])


def _output(*command: str) -> str:
    """Return what a command prints, whatever its exit code, since the bundle is made when checks fail."""
    done = subprocess.run(  # noqa: S603 - fixed commands
        command, stdin=subprocess.DEVNULL, capture_output=True, check=False, timeout=COMMAND_S
    )
    if not done.stdout:
        raise Unavailable(done.stderr.decode(errors="replace").strip() or "it is empty", advice="")
    return done.stdout.decode(errors="replace")


def _end_of(log: Path) -> str:
    with log.open("rb") as file:
        if file.seek(max(0, file.seek(0, os.SEEK_END) - LOG_BYTES_MAX)):
            file.readline(LOG_BYTES_MAX)  # the rest of a secret would not be recognized
        return file.read(LOG_BYTES_MAX).decode(errors="replace")
