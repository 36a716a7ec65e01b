"""Reads the names of all groups of each directory, which `state.rules.group_lists` describes. It is pure."""

from collections.abc import Iterator
from functools import lru_cache
from typing import Final

from cluster.state.apply import State
from cluster.state.rules.group_lists import LIST_PARTS, digest_of, key_of, part_of
from cluster.state.rules.records import GROUP_LISTS, GROUP_NAMES
from watchword.names import normalised_name

_normalized: Final = lru_cache(maxsize=2 * LIST_PARTS)(normalised_name)  # it is slow unless a part is all ASCII


def digests(state: State, lease: str) -> dict[int, bytes]:
    parts = ((number, state.read(GROUP_NAMES, key_of(lease, number))) for number in range(LIST_PARTS))
    return {number: digest_of(part) for number, part in parts if part}


def find_spellings(state: State, lease: str, name: str) -> list[str] | None:
    """The spellings that tell the directory's groups with this name apart. None if the list can't say."""
    if "=" in name:  # a distinguished name
        return None
    wanted = normalised_name(name)
    found = _spellings(state.read(GROUP_NAMES, key_of(lease, part_of(wanted))) or "", wanted, whole=True)
    is_complete = state.read(GROUP_LISTS, lease.encode())
    return found if found or is_complete else None


def search_spellings(state: State, lease: str, text: str) -> Iterator[list[str]]:
    """Yield, part by part, the spellings of the groups with this text in their names."""
    wanted = normalised_name(text)
    for number in range(LIST_PARTS):
        yield _spellings(state.read(GROUP_NAMES, key_of(lease, number)) or "", wanted, whole=False)


def _spellings(part: str, wanted: str, *, whole: bool) -> list[str]:
    compared = _normalized(part)
    if not part or wanted not in compared:
        return []
    lines = zip(part.split("\n"), compared.split("\n"), strict=True)
    if whole:
        return [line.rpartition("\t")[2] for line, each in lines if each.partition("\t")[0] == wanted]
    return [line.rpartition("\t")[2] for line, each in lines if wanted in each]
