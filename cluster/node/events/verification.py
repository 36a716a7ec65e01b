"""Verifies that files of an audit trail are unchanged and complete. Needs neither a running node nor a key."""

import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from cluster.node.events.lines import CHAIN_START
from cluster.node.events.scan import Scan, scan
from cluster.node.events.trail import number_of
from watchword.paths import is_dir


@dataclass(frozen=True, slots=True)
class Finding:
    """A problem in a file. `line` is 0 if it concerns the whole file."""

    file: str
    line: int
    what: str


@dataclass(frozen=True, slots=True)
class Verification:
    """The result. If `first_file` is above 1, earlier files were not among those verified."""

    files: int
    lines: int
    first_file: int
    last_index: int
    findings: tuple[Finding, ...]

    @property
    def intact(self) -> bool:
        return not self.findings


def files_of(paths: Sequence[Path]) -> list[Path]:
    """The given files, and the files of the trail in the given directories.

    Raises:
        OSError: a path is missing or can't be read.
    """
    files: list[Path] = []
    for path in paths:
        if is_dir(path):
            files += [path / name for name in sorted(os.listdir(path)) if number_of(name) is not None]
        else:
            files.append(path)
    return files


def verify(paths: Sequence[Path], *, whole: bool = False, chains: Sequence[bytes] = ()) -> Verification:
    """Verify each file, and that each file continues the previous one.

    `whole`: the files are a node's whole directory, so none that the node has kept may be missing at the beginning.
    `chains`: chain values that were stored elsewhere. The files must have a line with each of them.

    Raises:
        OSError: a file can't be read.
    """
    unseen = set(chains)
    scans = sorted(((path, _scan(path, unseen.discard)) for path in paths), key=_order)
    findings: list[Finding] = []
    before: tuple[Path, Scan] | None = None
    for path, scanned in scans:
        if before is not None:
            findings += _check_continuation(before[0], before[1], path, scanned)
        if scanned.problem:
            findings.append(Finding(str(path), scanned.lines + 1, scanned.problem))
        elif scanned.begin is None:
            findings.append(Finding(str(path), 0, "is empty: its first line is missing"))
        before = path, scanned
    begins = [scanned.begin for _, scanned in scans if scanned.begin is not None]
    first = min((begin.file for begin in begins), default=0)
    last = max((scanned.last.index for _, scanned in scans if scanned.last is not None), default=0)
    oldest = next((scanned.oldest for _, scanned in reversed(scans) if scanned.begin is not None), first)
    if whole and oldest < first:
        missing = _describe_missing_files(oldest, first - 1)
        findings.insert(0, Finding(str(scans[0][0]), 0, f"{missing}, which the node kept"))
    for chain in sorted(unseen) if scans else ():
        what = f"no line up to its end has the chain value {chain.hex()}"
        findings.append(
            Finding(str(scans[-1][0]), 0, f"{what}: the trail was rewritten or truncated, or is another node's")
        )
    return Verification(len(scans), sum(scanned.lines for _, scanned in scans), first, last, tuple(findings))


def _order(scanned: tuple[Path, Scan]) -> tuple[int, str]:
    """Sort by the number in the first line; if that can't be read, by the number in the file's name."""
    path, result = scanned
    number = result.begin.file if result.begin is not None else number_of(path.name)
    return number or 0, str(path)


def _check_continuation(path: Path, before: Scan, next_path: Path, after: Scan) -> list[Finding]:
    """Check that no line is missing between two files."""
    if before.begin is None or after.begin is None:
        return []
    if after.begin.file == before.begin.file:
        return [Finding(str(next_path), 0, f"has the same number as {path}: verify one node's files at a time")]
    if after.begin.file != before.begin.file + 1:
        missing = _describe_missing_files(before.begin.file + 1, after.begin.file - 1)
        return [Finding(str(next_path), 0, f"{missing} before it")]
    if before.problem and after.begin.previous == CHAIN_START.hex():
        return []  # the node found the damage itself, and that first line names it
    if not before.problem and after.begin.previous != before.chain.hex():
        return [
            Finding(str(path), before.lines + 1, f"lines are missing at its end: {next_path.name} does not continue it")
        ]
    return []


def _describe_missing_files(first: int, last: int) -> str:
    return f"file {first} is missing" if first == last else f"files {first} to {last} are missing"


def _scan(path: Path, on_chain: Callable[[bytes], None]) -> Scan:
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        return scan(lambda offset, length: os.pread(descriptor, length, offset), on_chain)
    finally:
        os.close(descriptor)
