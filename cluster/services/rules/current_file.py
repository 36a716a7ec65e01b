"""Writes the users' current names into a stored rule file, so that applying it again changes nothing."""

import re
import tomllib
from collections.abc import Mapping
from contextlib import suppress
from typing import Final

import tomli_w

from watchword.names import normalised_name
from watchword.toml_files import as_typed, bounded_toml_of, escaped

_TOKEN: Final = re.compile(r"""#.*|(?P<text>"(?:[^"\\\n]|\\.)*+"?|'[^'\n]*+'?)|(?P<start>\busers[ \t]*=)|(?P<end>\])""")


def with_names(file: bytes, names: Mapping[str, str]) -> bytes:
    """Replace entries of `users`. `names` is from `named_users.current_names`. Comments and layout are kept."""
    if not names:
        return file
    tables = bounded_toml_of(file)
    for rule in tables.get("rules", ()):
        if "users" in rule:
            rule["users"] = [names.get(normalised_name(each), each) for each in rule["users"]]
    with suppress(ValueError):
        if tomllib.loads(text := _replace_names(file.decode(), names)) == tables == tomllib.loads(as_typed(text)):
            return text.encode()
    # An unusual file, such as one with quoted keys, loses its comments.
    text = "\n".join(f"[[rules]]\n{tomli_w.dumps(each)}" for each in tables.get("rules", ()))
    return (text if as_typed(text) == text else escaped(text)).encode()


def _replace_names(text: str, names: Mapping[str, str]) -> str:
    is_in_users = False

    def replace(token: re.Match[str]) -> str:
        nonlocal is_in_users
        if token["start"] or token["end"]:
            is_in_users = bool(token["start"])
        elif is_in_users and token["text"]:
            written = normalised_name(tomllib.loads(f"name = {token[0]}")["name"])
            if written in names:
                return tomli_w.dumps({"name": names[written]}).removeprefix("name = ").rstrip()
        return token[0]

    return _TOKEN.sub(replace, text)
