"""Writes the users' current names into a stored rule file, so that applying it again changes nothing."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

import tomli
import tomli_w
import tomlkit

from watchword.names import normalised_name
from watchword.stored_texts import as_typed, escaped, stored_toml_of


def with_names(file: bytes, names: Mapping[str, str]) -> bytes:
    """Replace entries of `users`. `names` is from `named_users.current_names`. Comments and layout are kept."""
    if not names:
        return file
    tables = stored_toml_of(file)
    _replace_names(tables, names)
    with suppress(ValueError):
        document = tomlkit.parse(file.decode())
        _replace_names(document, names)
        text = tomlkit.dumps(document)
        if tomli.loads(text) == tables == tomli.loads(as_typed(text)):
            return text.encode()
    # A file that needs a repair or escapes loses its comments.
    text = "\n".join(f"[[rules]]\n{tomli_w.dumps(each)}" for each in tables.get("rules", ()))
    return (text if as_typed(text) == text else escaped(text)).encode()


def _replace_names(tables: Mapping[str, Any], names: Mapping[str, str]) -> None:
    for rule in tables.get("rules", ()):
        for place, user in enumerate(rule.get("users", ())):
            if normalised_name(user) in names:
                rule["users"][place] = names[normalised_name(user)]
