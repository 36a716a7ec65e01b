"""Keeps the line break behind a template's statement, if that line also has text. Pure.

A line with only a statement, such as `{% if pin %}`, leaves no empty line in the mail (Jinja2's `trim_blocks`). Jinja2
would also remove the break behind `PIN: {{ pin }}{% endif %}`, and so join the next line to the PIN.
"""

import re
from typing import Final

_STATEMENT: Final = re.compile(r"(\{%.*?%\}|\{#.*?#\})", re.DOTALL)
_OWN_RULE: Final = re.compile(r"[+-][%#]\}\Z|\braw\s*%\}\Z")  # its author has chosen; `raw` never removes the break


def with_line_breaks(source: str) -> str:
    """The template with Jinja2's sign for keeping a break (`+%}`) at the end of such lines."""
    parts = _STATEMENT.split(source)
    has_text = False
    for place in range(1, len(parts), 2):
        before, statement, behind = parts[place - 1 : place + 2]
        _, line_end, text = before.rpartition("\n")
        has_text = bool(text.strip()) or (has_text and not line_end)
        if has_text and behind.startswith("\n") and not _OWN_RULE.search(statement):
            parts[place] = f"{statement[:-2]}+{statement[-2:]}"
    return "".join(parts)
