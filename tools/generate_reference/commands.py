"""Every command with its arguments, options, JSON and exit codes, as Markdown made from the help texts."""

import re
import textwrap
from collections.abc import Iterator
from typing import Any, Final

import typer

from tools.generate_reference.repetition import Entries, find_shared, split_shared
from tools.kek_source import KEK_HELP
from tools.main import application
from tools.session import HELP_OPTIONS, CommandGroup, format_help_row, list_argument_names

SHARED: Final = {"profile", "as_json", "verbose", "wide"}  # which the page explains once
EXAMPLE: Final = "For example: "
COLUMNS: Final = 120


def command_reference() -> str:
    """Return the options that several commands share, and then one section for each command, sorted by name."""
    contexts = list(command_contexts())
    shared = find_shared([_entries(context, "option") for context in contexts], sections_min=3)
    sections = sorted(_section(context, shared) for context in contexts)
    kek = f"Commands that decrypt files take `--kek FILE`: {KEK_HELP[0].lower()}{KEK_HELP[1:]}"
    introduction = "These options mean the same in every command that lists them as shared:"
    return "\n".join(["", "### Shared options", "", _wrap(kek), "", introduction, "", *shared.values(), "", *sections])


def command_contexts() -> Iterator[Any]:
    """The context of every command, from which typer makes its help."""
    root: Any = typer.main.get_command(application())
    yield from _walk_commands(typer.Context(root, info_name="watchword", help_option_names=HELP_OPTIONS))


def _walk_commands(context: Any) -> Iterator[Any]:
    if not isinstance(context.command, CommandGroup):
        yield context
        return
    if context.parent is not None and _list_own_parameters(context, "option"):
        yield context  # a group that is a command too, such as `web`
    for name, command in context.command.commands.items():
        yield from _walk_commands(typer.Context(command, info_name=name, parent=context))


def _section(context: Any, shared: Entries) -> str:
    path = context.command_path.removeprefix("watchword ")
    arguments = list_argument_names(context.command)
    required = [each.get_help_record(context)[0] for each in _list_own_parameters(context, "option") if each.required]
    lines = [f"### `{' '.join([path, *arguments, *required])}`", ""]
    for paragraph in (context.command.help or "").split("\n\n"):
        lines += [_as_markdown(paragraph), ""]
    own_options, shared_names = split_shared(_entries(context, "option"), shared)
    items = [*_entries(context, "argument").values(), *own_options]
    if shared_names:
        items.append(f"- [Shared](#shared-options): {shared_names}")
    if items:
        lines += [*items, ""]
    return "\n".join(lines)


def _entries(context: Any, kind: str) -> Entries:
    """Return a list item for each of the command's arguments or options that has a help text."""
    entries = {}
    for parameter in _list_own_parameters(context, kind):
        name, help_text = format_help_row(parameter, context) or ("", "")
        description = help_text.removesuffix("[required]").strip()
        if description:
            entries[name] = f"- `{name}`: {_link_page_names(description)}"
    return entries


def _list_own_parameters(context: Any, kind: str) -> list[Any]:
    return [
        each
        for each in context.command.params
        if each.param_type_name == kind and each.name not in SHARED and each.help != KEK_HELP
    ]


def _as_markdown(paragraph: str) -> str:
    if paragraph.startswith(EXAMPLE):
        return f"```\n{paragraph.removeprefix(EXAMPLE)}\n```"
    return _wrap(_link_page_names("".join(_with_code(paragraph))))


def _wrap(text: str) -> str:
    return textwrap.fill(text, COLUMNS, break_long_words=False, break_on_hyphens=False)


def _with_code(text: str) -> Iterator[str]:
    """The text with everything between outermost braces, which is JSON, as code."""
    depth = 0
    for character in text:
        if character == "{":
            yield "`{" if depth == 0 else character
            depth += 1
        elif character == "}":
            depth -= 1
            yield "}`" if depth == 0 else character
        elif character != "`" or depth == 0:
            yield character


def _link_page_names(text: str) -> str:
    """The names of pages as links."""
    text = text.replace("docs/command-line.md", "[the section above](#long-json-answers)")
    return re.sub(r"docs/([a-z-]+\.md)", r"[\1](\1)", text)
