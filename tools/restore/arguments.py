"""The arguments and exit codes of `watchword restore`, with or without a recovery kit."""

from dataclasses import dataclass
from enum import IntEnum
from pathlib import Path


class RestoreExit(IntEnum):
    """The exit codes of a restore, which are the same as those of `backup verify`."""

    OK = 0
    NOT_GOOD = 1
    WRONG_USE = 2
    WRONG_KEY = 3
    NEWER = 4


@dataclass(frozen=True, slots=True)
class RestoreArguments:
    """The command's arguments."""

    source: Path | None  # None: the off-site copies
    directory: Path | None  # None with a kit
    at_ms: int | None
    index: int | None
    counter_jump: int
    accept_earlier_clock: bool
    keep_one_time_codes: bool
    keks: tuple[Path, ...]
    recovery_key: Path | None
    write_kek: Path | None
    name: str | None
    address: str | None
    peer_address: str | None
    metrics_address: str | None
    hosts: tuple[str, ...]
    operator: str | None
    incarnation: int
    location: str = ""
    after_break_in: bool = False
    although_running: bool = False
    trial: bool = False
    allowed: tuple[str, ...] = ()  # the networks that a trial answers, besides loopback
    stored_before_ms: int | None = None
    stopped_ms: int | None = None
    from_incarnation: str = ""
    recovery_key_files: str = ""
    kit: Path | None = None
    own_key: bool = False
    dry_run: bool = False
    in_container: bool = False
    only_this_source: bool = False
    undone_callers: tuple[str, ...] = ()
    keep_revocations: bool = False

    @property
    def is_packaged(self) -> bool:
        """Whether it sets up this whole machine or container, with its services."""
        return self.kit is not None or self.own_key or self.in_container
