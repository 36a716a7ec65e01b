"""What `setup` has learned so far: tables for the site file, with the secrets that they name."""

import contextlib
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec

from agent.machine.host import Host
from agent.program_files import OPTIONS_FILE
from datastore.private_files import replace_file
from frontends.site import services, texts
from frontends.site.machine_options import MachineOptions
from frontends.site.reading import PREFIX, plain, references_in
from watchword.errors import WatchwordError


class Draft(msgspec.Struct):
    """`done`: the topics that are answered or skipped. `host`: how other machines reach this one."""

    tables: dict[str, Any] = msgspec.field(default_factory=dict)
    secrets: dict[str, bytes] = msgspec.field(default_factory=dict)
    done: list[str] = msgspec.field(default_factory=list)
    host: str = ""
    administrator: str = ""
    machines: int = 3

    def secret(self, name: str, value: bytes) -> str:
        """Keep a secret, and return what names it in a table."""
        self.secrets[name] = value
        return PREFIX + name

    def used_secrets(self) -> dict[str, bytes]:
        """The secrets without those of answers that were corrected or skipped."""
        used = services.needs_of(services.validate_site_file(texts.dump_toml(self.tables).encode()))["uses"]
        names = sorted(self.secrets.keys() & used.keys(), key=lambda name: ("ca_file" in used[name], name))
        return {name: self.secrets[name] for name in names}  # a CA can be replaced only after its passwords

    def check(self, **tables: Any) -> None:
        """Raises SiteError if the site would be invalid with these tables."""
        services.validate_site_file(texts.dump_toml(self.tables | tables).encode())

    @contextlib.contextmanager
    def options_file(self, host: Host, service: str, table: dict[str, Any]) -> Iterator[Path]:
        """The files that the agent would give to a service with this table, so that a test is the real thing."""
        checked = services.validate_site_file(texts.dump_toml({service: table}).encode())
        with tempfile.TemporaryDirectory(dir=host.memory) as name:
            folder = Path(name)
            (program,) = services.programs_of(checked, [service], MachineOptions(), folder)
            for reference in references_in(program.options):
                (folder / reference.path).parent.mkdir(exist_ok=True)
                replace_file(folder / reference.path, self.secrets[reference.name])
            replace_file(folder / OPTIONS_FILE, msgspec.json.encode(plain(program.options)))
            try:
                yield folder / OPTIONS_FILE
            except WatchwordError as error:
                error.message = error.message.removeprefix(f"{folder / OPTIONS_FILE}: ")
                raise


def load(host: Host) -> Draft:
    """The answers of an interrupted `setup`. They have passwords, so they are kept in memory and end with a reboot."""
    try:
        return msgspec.msgpack.decode((host.memory / "answers").read_bytes(), type=Draft)
    except OSError, msgspec.DecodeError:
        return Draft()


def save(host: Host, draft: Draft) -> None:
    replace_file(host.memory / "answers", msgspec.msgpack.encode(draft))


def discard(host: Host) -> None:
    (host.memory / "answers").unlink(missing_ok=True)
