"""The options of `user add` and `user set` for a user's details, and their conversion to a message."""

from collections.abc import Collection, Mapping, Sequence
from typing import TYPE_CHECKING, Annotated, Any

import typer

from watchword.errors import InvalidArgument
from watchword.methods import API_VALUES, BY_SPELLING, CODE, NAMES, PASSKEY

if TYPE_CHECKING:
    from watchword.v1.people_pb2 import Person


ALWAYS_ALLOWED = frozenset({CODE, PASSKEY})


def method_option(flag: str, explanation: str, among: Collection[str] = API_VALUES) -> Any:
    """An option that accepts each spelling of these methods. Its value is the key in `watchword.methods.METHODS`."""
    names = [name for method, name in NAMES.items() if method in among]

    def parse_spelling(spelling: str) -> str:
        if BY_SPELLING.get(spelling) not in among:
            raise typer.BadParameter(f"{spelling!r} is not one of {', '.join(map(repr, names))}.")
        return BY_SPELLING[spelling]

    return typer.Option(
        flag,
        help=explanation,
        parser=parse_spelling,
        metavar=f"<{'|'.join(names)}>",
        autocompletion=lambda: names,
        show_default=False,
    )


PhoneOption = Annotated[
    list[str] | None,
    typer.Option(
        "--phone",
        help="The phone number, with country code: +493012345678, or +493012345678x12 with an extension.",
        metavar="NUMBER",
    ),
]
BackupPhoneOption = Annotated[
    list[str] | None,
    typer.Option("--backup-phone", help="A backup phone number, in the same format.", metavar="NUMBER"),
]
MailOption = Annotated[list[str] | None, typer.Option("--mail", help="The email address.", metavar="ADDRESS")]
LanguageOption = Annotated[
    list[str] | None,
    typer.Option(
        "--language",
        help="The language of the user's email, calls and text messages, such as de or pt-BR.",
        metavar="TAG",
    ),
]
GroupOption = Annotated[
    list[str] | None,
    typer.Option(
        "--group",
        help="The group reported to front ends with each accepted sign-in. For several: 'Staff; VPN'.",
        metavar="NAME",
    ),
]
DisplayNameOption = Annotated[
    list[str] | None,
    typer.Option("--display-name", help="The name in emails, pages and reports: 'Anna Müller'.", metavar="NAME"),
]
MethodOption = Annotated[
    str | None, method_option("--method", "The user's default sign-in method, if the front end offers it.")
]
AllowOption = Annotated[
    list[str] | None,
    method_option(
        "--allow",
        "An additional method that the user may use. Repeat it for each method; the list replaces the previous"
        " one. Codes are always allowed, so --allow code alone removes all others.",
    ),
]
PinModeOption = Annotated[
    bool | None,
    typer.Option("--pin-mode/--no-pin-mode", help="Whether the method also requires a PIN.", show_default=False),
]
NotifyOption = Annotated[
    bool | None,
    typer.Option(
        "--notify/--no-notify",
        help="Whether to email the user when the PIN, phone number or email address changes.",
        show_default=False,
    ),
]


def details_of(
    texts: Mapping[str, Sequence[str] | None],
    method: str | None,
    allow: list[str] | None,
    pin_mode: bool | None,
    notify: bool | None,
) -> tuple[Person, list[str]]:
    """Return a message with the given values, and any warnings. `texts` is keyed by field. Raises InvalidArgument."""
    from watchword.v1 import people_pb2 as people

    notes: list[str] = []
    values: dict[str, Any] = {name: _value_of(name, given, notes) for name, given in texts.items() if given}
    person = people.Person(
        **values,
        method=None if method is None else people.Method.ValueType(API_VALUES[method]),
        allowed=None
        if not allow
        else people.Methods(
            methods=[people.Method.ValueType(API_VALUES[each]) for each in allow if each not in ALWAYS_ALLOWED]
        ),
        pin_mode=pin_mode,
        notify=notify,
    )
    return person, notes


def _value_of(name: str, given: Sequence[str], notes: list[str]) -> str:
    """Parse an option's value, and append any warnings to `notes`. Raises InvalidArgument."""
    from connectors.typed_values import READERS, Typed

    option = f"--{name.replace('_', '-')}"
    if len(given) > 1:
        notes.append(f"{option} is given several times, and only the last one counts")
    try:
        typed = READERS.get(name, Typed)(given[-1])
    except ValueError as error:
        raise InvalidArgument(f"{option}: {error}", field=name) from None
    if typed.note:
        notes.append(f"{option}: {typed.note}")
    return typed.value
