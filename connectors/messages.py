"""English messages that remember their template and values, so that the console can translate them."""

from collections.abc import Iterable, Mapping


class Message(str):
    """A message in English. Any operation on it, such as formatting, gives a plain string that can't be translated."""

    __slots__ = ("template", "values")
    template: str
    values: Mapping[str, object]


def worded(template: str, /, **values: object) -> str:
    """Fill in a template's `%(name)s`, and mark it for translators. A value may be another message."""
    made = Message(template % values)
    made.template = template
    made.values = values
    return made


def by_place(on_command_line: str, *, on_pages: str) -> str:
    """A message that names options of a command. Pages have no options, so they show the message `on_pages` instead.

    Only pages translate, so only `on_pages` is `worded`. No `worded` text names an option.
    """
    made = Message(on_command_line)
    made.template = "%(text)s"
    made.values = {"text": on_pages}
    return made


def joined(separator: str, parts: Iterable[str]) -> str:
    """Like `str.join`, but the parts can still be translated."""
    values = {f"part{place}": each for place, each in enumerate(parts)}
    template = separator.join(f"%({name})s" for name in values)
    return worded(template, **values)


def labeled(label: str, what: str) -> str:
    return joined(": ", (label, what))


def message_of(error: Exception) -> str:
    """Like `str`, but the error's message can still be translated."""
    return error.args[0] if error.args and isinstance(error.args[0], Message) else str(error)
