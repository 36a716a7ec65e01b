"""Finds what the previous release doesn't know in a site file. `cluster.state.site.upgrades` says when that matters.

The file is compared with a recording of that release's schema, so a new option needs no declaration.
"""

import json
from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import Any


@cache
def _load_released_options() -> tuple[frozenset[str], frozenset[str], frozenset[str]]:
    """Its options, its tables of options, and its options with fixed values. Other tables may hold anything."""
    known = frozenset(json.loads(Path(__file__).with_name("released_options.json").read_bytes()))
    tables = frozenset(each.rpartition(".")[0] for each in known)
    return known, tables, frozenset(each.partition("=")[0] for each in known if "=" in each)


def new_options(written: Mapping[str, Any]) -> Iterator[str]:
    """Yield each new table, kind of application, option and value in the tables of a file, as it is written."""
    for name, table in written.items():
        has_tables = isinstance(table, dict) and all(isinstance(each, dict) for each in table.values())
        if name == "applications" and has_tables:
            for key, application in table.items():
                options = {option: value for option, value in application.items() if option != "kind"}
                yield from _new_in(options, f"{name}.{application.get('kind')}", f"{name}.{key}")
        elif name == "directories" and has_tables:
            for key, directory in table.items():
                yield from _new_in(directory, "directory", f"{name}.{key}")
        else:
            yield from _new_in(table, name, name)


def _new_in(value: object, place: str, shown: str) -> Iterator[str]:
    known, tables, with_fixed_values = _load_released_options()
    if place not in known:
        yield shown
    elif isinstance(value, dict) and place in tables:
        for key, inner in value.items():
            yield from _new_in(inner, f"{place}.*" if f"{place}.*" in known else f"{place}.{key}", f"{shown}.{key}")
    elif isinstance(value, list):
        for item in value:
            yield from _new_in(item, place, shown)
    elif place in with_fixed_values and f"{place}={value}" not in known:
        yield f"{shown} = {json.dumps(value)}"
