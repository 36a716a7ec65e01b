"""Finds what the previous release doesn't know in a site file. `cluster.state.site.upgrades` says when that matters.

The file is compared with a recording of that release's schema, so a new option needs no declaration.
"""

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

_KNOWN: Final[frozenset[str]] = frozenset(json.loads(Path(__file__).with_name("previous_options.json").read_bytes()))
_TABLES: Final = frozenset(each.rpartition(".")[0] for each in _KNOWN)  # others, such as a JSON body, hold anything
_WITH_FIXED_VALUES: Final = frozenset(each.partition("=")[0] for each in _KNOWN if "=" in each)


def new_options(written: Mapping[str, Any]) -> Iterator[str]:
    """Yield each new table, kind of application, option and value in the tables of a file, as it is written."""
    for name, table in written.items():
        has_tables = isinstance(table, dict) and all(isinstance(each, dict) for each in table.values())
        if name == "applications" and has_tables:
            for key, each in table.items():
                options = {option: value for option, value in each.items() if option != "kind"}
                yield from _new_in(options, f"{name}.{each.get('kind')}", f"{name}.{key}")
        elif name == "directories" and has_tables:
            for key, each in table.items():
                yield from _new_in(each, "directory", f"{name}.{key}")
        else:
            yield from _new_in(table, name, name)


def _new_in(value: object, place: str, shown: str) -> Iterator[str]:
    if place not in _KNOWN:
        yield shown
    elif isinstance(value, dict) and place in _TABLES:
        for key, each in value.items():
            yield from _new_in(each, f"{place}.*" if f"{place}.*" in _KNOWN else f"{place}.{key}", f"{shown}.{key}")
    elif isinstance(value, list):
        for each in value:
            yield from _new_in(each, place, shown)
    elif place in _WITH_FIXED_VALUES and f"{place}={value}" not in _KNOWN:
        yield f"{shown} = {json.dumps(value)}"
