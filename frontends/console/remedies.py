"""The buttons that fix a user's sign-in problems."""

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from frontends.console.devices import may_be_hardware
from frontends.console.pages import address
from frontends.web.languages import said
from watchword.v1 import console_pb2 as console
from watchword.v1.administration_pb2 import (
    TOKEN_STATE_ACTIVE,
    TOKEN_STATE_PENDING,
    USER_STATE_DISABLED,
    Token,
    User,
)
from watchword.v1.console_pb2 import Hindrance

USER: Final = "/console/person"


class Button(NamedTuple):
    """A button with either an `action`, which is posted immediately, or a `page`, which asks for input first.

    `number` is the phone number that the label names.
    """

    label: str
    action: str = ""
    page: str = ""
    token_id: str = ""
    is_bad: bool = False
    number: str = ""


BUTTONS: Final[Mapping[int, Button]] = {
    console.REMEDY_UNLOCK: Button(said("Unlock"), action="unlock"),
    console.REMEDY_ENABLE: Button(said("Enable"), action="enable"),
    console.REMEDY_UNBLOCK: Button(said("Unblock"), action="unblock"),
    console.REMEDY_RELEASE_PHONES: Button(said("Release %(number)s"), action="release-phones"),
    console.REMEDY_CONFIRM_PHONES: Button(said("Confirm the change…"), page="confirm-phones"),
    console.REMEDY_SEND_LINK: Button(said("Send a setup link"), action="send-link"),
    console.REMEDY_SEND_PIN_LINK: Button(said("Send a link to choose a PIN"), action="send-link"),
    console.REMEDY_VERIFY_CALLER: Button(said("Verify caller…"), page="verify"),
    console.REMEDY_REPORT_LOST: Button(said("Lost phone…"), page="lost"),
    console.REMEDY_BYPASS: Button(said("Create a bypass code…"), page="bypass"),
    console.REMEDY_ASSIGN_TOKEN: Button(said("Assign a token…"), page="give-token"),
    console.REMEDY_CHANGE_PERSON: Button(said("Edit details…"), page="change"),
    console.REMEDY_BLOCK: Button(said("Block…"), page="block", is_bad=True),
    console.REMEDY_DISABLE: Button(said("Disable…"), page="disable", is_bad=True),
    console.REMEDY_DELETE_USER: Button(said("Delete…"), page="delete", is_bad=True),
}
FOR_DEVICE: Final[Mapping[int, Button]] = {
    console.REMEDY_RESYNC_TOKEN: Button(said("Resync…"), page="resync"),
    console.REMEDY_CONFIRM_TOKEN: Button(said("Confirm…"), page="confirm"),
    console.REMEDY_ENABLE_TOKEN: Button(said("Enable"), action="enable-device"),
    console.REMEDY_DISABLE_TOKEN: Button(said("Disable"), action="disable-device", is_bad=True),
    console.REMEDY_DELETE_TOKEN: Button(said("Remove…"), page="remove-device", is_bad=True),
}
TAKE_BACK: Final = Button(said("Unassign…"), page="take-token", is_bad=True)
ELSEWHERE: Final[Mapping[int, tuple[str, str]]] = {
    console.REMEDY_SEE_OVERVIEW: (said("View the dashboard"), "/console"),
    console.REMEDY_OPEN_COUNTRY: (said("Allow the country"), "/console/phones"),
    console.REMEDY_RETRY_MAIL: (said("View emails"), "/console/mail"),
}
# What only operators can do.
FOR_OPERATORS: Final = frozenset(
    {
        *(console.REMEDY_ENABLE, console.REMEDY_DISABLE, console.REMEDY_BLOCK, console.REMEDY_CHANGE_PERSON),
        *(console.REMEDY_OPEN_COUNTRY, console.REMEDY_RETRY_MAIL, console.REMEDY_RESTORE_USER),
        console.REMEDY_CONFIRM_PHONES,
    }
)
OTHER_ACCOUNTS: Final = frozenset({console.HINDRANCE_KIND_UNKNOWN, console.HINDRANCE_KIND_SAME_MAIL})


def fixes_for(problem: Hindrance, may: Iterable[int], user: User) -> list[Button]:
    """Return the buttons for one problem, best first. `may` lists what the staff member may do for this user."""
    allowed = frozenset(may)
    buttons = []
    if problem.kind in OTHER_ACCOUNTS and problem.detail:
        buttons.append(Button(said("View that account"), page=address(USER, user=problem.detail)))
    for remedy in problem.remedies:
        if remedy in ELSEWHERE and (remedy in allowed or remedy not in FOR_OPERATORS):
            label, page = ELSEWHERE[remedy]
            buttons.append(Button(label, page=page))
        elif remedy in allowed and remedy == console.REMEDY_RESTORE_USER:
            buttons.append(Button(said("Restore…"), page=address("/console/people/deleted", id=problem.detail)))
        elif remedy in allowed and remedy in BUTTONS:
            buttons += _buttons_for(remedy, user)
        elif remedy in allowed and remedy in FOR_DEVICE and problem.token_id:
            buttons.append(FOR_DEVICE[remedy]._replace(token_id=problem.token_id))
    return buttons


def _buttons_for(remedy: int, user: User) -> list[Button]:
    """Return the button of a remedy. Each barred number has its own, since the others may still be lost."""
    if remedy == console.REMEDY_RELEASE_PHONES:
        return [BUTTONS[remedy]._replace(token_id=number, number=number) for number in user.barred_phones]
    return [BUTTONS[remedy]]


def buttons_for_device(token: Token, may: Iterable[int]) -> list[Button]:
    """Return the buttons for a device, omitting those that would have no effect.

    A hardware token is unassigned rather than deleted, so that it can be given to another user.
    """
    is_pending = token.state == TOKEN_STATE_PENDING
    is_active = token.state == TOKEN_STATE_ACTIVE
    idle = {
        console.REMEDY_CONFIRM_TOKEN: not is_pending,
        console.REMEDY_RESYNC_TOKEN: is_pending or not token.digits,
        console.REMEDY_ENABLE_TOKEN: is_pending or is_active,
        console.REMEDY_DISABLE_TOKEN: not is_active,
    }
    useful = {remedy for remedy in may if not idle.get(console.Remedy.ValueType(remedy), False)}
    found = [button._replace(token_id=token.token_id) for remedy, button in FOR_DEVICE.items() if remedy in useful]
    if may_be_hardware(token) and console.REMEDY_DELETE_TOKEN in useful:
        found[-1] = TAKE_BACK._replace(token_id=token.token_id)
    return found


def buttons_for_former_group(name: str) -> list[Button]:
    return [Button(said("Add again"), "join", token_id=name), Button(said("Remove"), "leave", token_id=name)]


def buttons_for_bypass(may: Iterable[int]) -> list[Button]:
    """Whoever may unlock a user may also revoke the user's bypass code, even if no new one could be issued."""
    return [Button(said("Revoke"), action="revoke-bypass", is_bad=True)] * (console.REMEDY_UNLOCK in may)


def is_for_operators(problem: Hindrance, may: Iterable[int], *, for_staff: bool) -> bool:
    """Whether the best remedy has a button that this staff member may not use.

    `for_staff` means that the user is a staff member, whom only operators may change.
    """
    theirs = FOR_OPERATORS | BUTTONS.keys() | FOR_DEVICE.keys() if for_staff else FOR_OPERATORS
    return any(each not in may and each in theirs for each in problem.remedies[:1])


def further(shown: Iterable[Button], may: Iterable[int], user: User) -> list[Button]:
    """Return the other actions for the user in a fixed order, omitting those that would have no effect."""
    labels = {each.label for each in shown}
    is_enabled = user.state != USER_STATE_DISABLED
    has_phone = user.person.phone or user.person.backup_phone or user.phone_delay.phones
    idle = {
        console.REMEDY_UNLOCK: not user.lockout.locked and not user.locked_without_password_until_ms,
        console.REMEDY_UNBLOCK: not user.HasField("block"),
        console.REMEDY_BLOCK: user.HasField("block"),
        console.REMEDY_CONFIRM_PHONES: not user.HasField("phone_delay"),
        console.REMEDY_ENABLE: is_enabled,
        console.REMEDY_DISABLE: not is_enabled,
        console.REMEDY_SEND_LINK: user.token_count > 0,
        console.REMEDY_REPORT_LOST: not user.token_count and not has_phone,
    }
    useful = {remedy for remedy in may if not idle.get(console.Remedy.ValueType(remedy), False)}
    remaining = [remedy for remedy, button in BUTTONS.items() if remedy in useful and button.label not in labels]
    return [button for remedy in remaining for button in _buttons_for(remedy, user)]


def page_of(user: str, button: Button) -> str:
    """Return the URL of a button that asks for input first."""
    if button.page.startswith("/"):
        return button.page
    return address(f"{USER}/{button.page}", user=user, token=button.token_id)
