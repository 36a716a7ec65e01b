"""The options of `user add` and `user set` for a user's details, and their conversion to a message."""

from collections.abc import Mapping, Sequence
from enum import StrEnum
from typing import TYPE_CHECKING, Annotated, Any

import typer

from watchword.errors import InvalidArgument

if TYPE_CHECKING:
    from watchword.v1.people_pb2 import Person


class Method(StrEnum):
    OATH_TOKEN = "oath-token"  # noqa: S105 - a method's name
    PHONE_CALL = "phone-call"
    TEXT_MESSAGE = "text-message"
    APP = "app"
    PASSKEY = "passkey"


ALWAYS_ALLOWED = frozenset({Method.OATH_TOKEN, Method.PASSKEY})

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
    Method | None,
    typer.Option(
        "--method",
        help="The user's default sign-in method, if the front end offers it.",
    ),
]
AllowOption = Annotated[
    list[Method] | None,
    typer.Option(
        "--allow",
        help=(
            "An additional method that the user may use. Repeat it for each method; the list replaces the previous"
            " one. Token codes are always allowed, so oath-token alone removes all others."
        ),
        show_default=False,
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
    method: Method | None,
    allow: list[Method] | None,
    pin_mode: bool | None,
    notify: bool | None,
) -> tuple["Person", list[str]]:
    """Return a message with the given values, and any warnings. `texts` is keyed by field. Raises InvalidArgument."""
    from watchword.v1 import people_pb2 as people

    notes: list[str] = []
    values: dict[str, Any] = {name: _value_of(name, given, notes) for name, given in texts.items() if given}
    person = people.Person(
        **values,
        method=None if method is None else people.Method.Value(f"METHOD_{method.name}"),
        allowed=None
        if not allow
        else people.Methods(
            methods=[people.Method.Value(f"METHOD_{each.name}") for each in allow if each not in ALWAYS_ALLOWED]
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
