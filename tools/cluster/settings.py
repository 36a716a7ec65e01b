"""`watchword settings …`: the settings that all nodes share."""

from typing import TYPE_CHECKING, Annotated

import typer

from connectors.durations import milliseconds_in
from tools.completion import setting_names
from tools.output import ExitCode, is_terminal
from tools.scopes import warn_of_groups
from tools.session import Session, command, group
from tools.times import as_written
from watchword.errors import InvalidArgument

if TYPE_CHECKING:
    from google.protobuf.descriptor import FieldDescriptor

    from watchword.v1.settings_pb2 import Settings

settings = group("settings", "Show and change cluster-wide settings.")

SWITCH = {"on": True, "off": False}
DIGITS_MAX = 18
LIKE_MAX = 3


def register(app: typer.Typer) -> None:
    app.add_typer(settings)


def settings_document(found: Settings) -> dict[str, int | str | bool]:
    """All settings by name: numbers, true or false, and `oath_pin` as a word."""
    return {field.name: to_json_value(field, getattr(found, field.name)) for field in found.DESCRIPTOR.fields}


def without_retired[V](settings: dict[str, V]) -> dict[str, V]:
    """The settings that operators see. Files may still state the safe value of the others."""
    from cluster.state.settings.declarations import OFFERED

    return {name: value for name, value in settings.items() if name in OFFERED}


def to_json_value(field: FieldDescriptor, value: int | str) -> int | str | bool:
    """Convert a field's value to its --json form."""
    if field.enum_type is None:
        return bool(value) if field.type == field.TYPE_BOOL else value
    known = field.enum_type.values_by_number.get(int(value))
    return known.name.removeprefix(prefix_of(field)).lower() if known else str(value)


def prefix_of(field: FieldDescriptor) -> str:
    """Return the prefix of an enum's value names, such as OATH_PIN_ for oath_pin."""
    return f"{field.name.upper()}_"


def as_text(value: int | str | bool) -> str:
    if isinstance(value, bool):
        return "on" if value else "off"
    return str(value)


def parse_changes(words: list[str]) -> Settings:
    """Parse NAME VALUE or NAME=VALUE arguments into a message. Raises InvalidArgument."""
    from watchword.v1.settings_pb2 import Settings

    words = split_pairs(words)
    if not words or len(words) % 2:
        raise InvalidArgument(
            "each setting needs a value", advice="write NAME VALUE, once or more, and a value with spaces in quotes"
        )
    message = Settings()
    for place, (name, word) in enumerate(zip(words[::2], words[1::2], strict=True)):
        field = Settings.DESCRIPTOR.fields_by_name.get(name)
        if field is None:
            like = [
                known
                for known in without_retired({**Settings.DESCRIPTOR.fields_by_name})
                if name.removesuffix("s") in known
            ]
            hint = f"did you mean {' or '.join(like[:LIKE_MAX])}? " if like else ""
            hint = hint or ("a value with spaces needs quotes; " if place else "")
            raise InvalidArgument(f"there is no setting {name}", advice=f"{hint}`watchword settings show` lists them")
        if name in words[: 2 * place : 2]:
            raise InvalidArgument(f"{name} is given twice", field=name, advice="give it once")
        try:
            setattr(message, name, parse_value(field, word))
        except ValueError:
            raise InvalidArgument(
                f"{name} cannot be {word}", field=name, advice=describe_allowed_values(field)
            ) from None
    return message


def split_pairs(words: list[str]) -> list[str]:
    """Split each NAME=VALUE argument in two. Only values may contain an equals sign."""
    found: list[str] = []
    for word in words:
        is_name = len(found) % 2 == 0
        found += word.split("=", 1) if is_name else [word]
    return found


def parse_value(field: FieldDescriptor, word: str) -> int | str:
    """Parse a setting's value. Raises ValueError if `word` is not valid for the setting."""
    if field.enum_type is not None:
        known = field.enum_type.values_by_name.get(f"{prefix_of(field)}{word.upper()}")
        if known is None or not known.number:
            raise ValueError(word)
        return int(known.number)
    if field.type == field.TYPE_STRING:
        return word
    if field.type == field.TYPE_BOOL:
        if word not in SWITCH:
            raise ValueError(word)
        return SWITCH[word]
    if field.name.endswith("_ms"):
        return int(milliseconds_in(word))
    if not (word.isascii() and word.isdigit() and len(word) <= DIGITS_MAX):
        raise ValueError(word)
    return int(word)


def describe_allowed_values(field: FieldDescriptor) -> str:
    if field.enum_type is not None:
        names = (value.name.removeprefix(prefix_of(field)).lower() for value in field.enum_type.values[1:])
        return f"write {' or '.join(names)}"
    if field.name.endswith("_ms"):
        return "write a duration such as 15m or 1h, or a number of milliseconds"
    return "write on or off" if field.type == field.TYPE_BOOL else "write a whole number"


def format_for_display(name: str, value: int | str | bool) -> str:
    """Format a value. Durations are shown with units on a terminal, and in milliseconds otherwise."""
    return as_written(value) if name.endswith("_ms") and isinstance(value, int) and is_terminal() else as_text(value)


@command(settings, "show", has_table=True)
async def show(session: Session) -> ExitCode:
    """Show all settings.

    docs/settings.md explains each.

    With --json: {NAME: VALUE}
    """
    async with session.client() as client:
        document = without_retired(settings_document(await client.get_settings()))
    if session.output.as_json:
        session.output.answer(document)
    else:
        session.output.table(
            ("SETTING", "VALUE"), [(name, format_for_display(name, value)) for name, value in document.items()]
        )
    return ExitCode.OK


@command(settings, "set")
async def set_(
    session: Session,
    words: Annotated[
        list[str],
        typer.Argument(
            metavar="NAME VALUE…", help="Also as NAME=VALUE.", show_default=False, autocompletion=setting_names
        ),
    ],
    lose_passkeys: Annotated[
        bool,
        typer.Option(
            "--and-lose-passkeys",
            help="Delete all passkeys if passkey_domain changes, since passkeys only work for their original domain.",
        ),
    ] = False,
) -> ExitCode:
    """Change settings on all nodes.

    If any value is invalid, nothing is changed. Settings whose names end in _ms accept 15m, 1h, or a number of
    milliseconds. Before you set `oath_pin required`, give every user a PIN: OATH codes from users without a PIN are
    then rejected.

    With --json: {NAME: VALUE} of the settings that were given

    For example: watchword settings set lockout_failures 10 lockout_duration_ms 15m issuer="Example Ltd"
    """
    message = parse_changes(words)
    async with session.client() as client:
        await warn_of_groups(client, [*filter(None, message.protected_groups.split(";"))], session.output.note)
        lost = await client.set_settings(message, lose_passkeys=lose_passkeys)
        document = settings_document(message)
    given = {field.name: document[field.name] for field, _ in message.ListFields()}
    session.output.answer(given, *(f"{name} {as_text(value)}" for name, value in given.items()))
    if lost:
        session.output.note(
            f"{lost:,} passkeys were deleted; users with no other method need a setup link: `watchword user enroll`"
        )
    return ExitCode.OK
