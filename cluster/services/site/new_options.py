"""Finds what an earlier release doesn't know in a site file. `cluster.state.site.upgrades` says when that matters.

The file is compared with a recording of that release's schema, so a new option needs no declaration.
"""

import json
import re
from collections.abc import Iterator, Mapping
from functools import cache
from pathlib import Path
from typing import Any

from cluster.state.site.upgrades import BEFORE_0_5


@cache
def _load_released_options(release: str) -> tuple[frozenset[str], frozenset[str], frozenset[str]]:
    """A release's options, its tables of options, and its options with fixed values. Other tables may hold anything."""
    known = frozenset(json.loads((Path(__file__).with_name("released_options") / f"{release}.json").read_bytes()))
    tables = frozenset(each.rpartition(".")[0] for each in known)
    return known, tables, frozenset(each.partition("=")[0] for each in known if "=" in each)


def new_options(written: Mapping[str, Any], release: str) -> Iterator[str]:
    """Yield each new table, kind of application, option and value in the tables of a file, as it is written."""
    for name, table in written.items():
        has_tables = isinstance(table, dict) and all(isinstance(each, dict) for each in table.values())
        if name == "applications" and has_tables:
            for key, application in table.items():
                options = {option: value for option, value in application.items() if option != "kind"}
                yield from _new_in(release, options, f"{name}.{application.get('kind')}", f"{name}.{key}")
                yield from _new_redirects(release, application.get("redirect_uris"), f"{name}.{key}.redirect_uris")
        elif name == "directories" and has_tables:
            for key, directory in table.items():
                yield from _new_in(release, directory, "directory", f"{name}.{key}")
        else:
            yield from _new_in(release, table, name, name)


def _new_redirects(release: str, uris: object, shown: str) -> Iterator[str]:
    """The recordings have no patterns. These releases take neither an app's own scheme nor a long URI."""
    for uri in uris if release in BEFORE_0_5 and isinstance(uris, list) else ():
        if not re.fullmatch(r"(?i)(?=https?:).{1,200}", str(uri)):
            yield f"{shown} = {json.dumps(str(uri)[:200])}"


def _new_in(release: str, value: object, place: str, shown: str) -> Iterator[str]:
    known, tables, with_fixed_values = _load_released_options(release)
    if place not in known:
        yield shown
    elif isinstance(value, dict) and place in tables:
        for key, inner in value.items():
            yield from _new_in(
                release, inner, f"{place}.*" if f"{place}.*" in known else f"{place}.{key}", f"{shown}.{key}"
            )
    elif isinstance(value, list):
        for item in value:
            yield from _new_in(release, item, place, shown)
    elif place in with_fixed_values and f"{place}={value}" not in known:
        yield f"{shown} = {json.dumps(value)}"
