"""Follows a stolen credential through the audit trail. It is pure, and takes all events of a period, oldest first.

Whatever a followed identity creates or supplies is followed from then on, until somebody else replaces it. What is
known about a user moves with a rename and ends with a deletion, so the next user of that name is not followed.
Each kind of event declares what it gives to whoever causes it (`Tracing`).
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from cluster.state.app.records import ACTIVATION_MS
from cluster.state.core.event_kinds import EVENT_KINDS, Tracing
from cluster.state.core.names import STAFF_USER
from cluster.state.core.results import BYPASS, PHONE_CALL, RECOVERY_CODE, TEXT_MESSAGE
from cluster.state.sessions.records import SESSION_MS
from tools.times import moment
from watchword.names import normalised_name
from watchword.v1.events_pb2 import AuditEvent

UNSEEN: Final = (
    "a trace can't show what root did on a machine, what was only read, or sign-ins with a copied secret, and it"
    " doesn't follow what was created before --since or in a missing period"
)
_COPIED: Final = "token secrets were copied, and sign-ins with them look like the users' own; see docs/break-in.md"
_JOINED: Final = "a machine may have joined, and is not followed; check `watchword machine list`"
_LINK: Final = "link"
_MAIL: Final = "mail"
_PHONES: Final = ("phone", "backup_phone")


def _list_kinds(tracing: Tracing) -> frozenset[str]:
    return frozenset(name for name, kind in EVENT_KINDS.items() if kind.tracing is tracing)


def _index_by_kind[V](values: Mapping[Tracing, V]) -> dict[str, V]:
    """Give each kind of event the value for the tracing that it declares, if there is one."""
    return {name: value for tracing, value in values.items() for name in _list_kinds(tracing)}


_BEYOND_THE_TRACE: Final = _index_by_kind({Tracing.COPIES_SECRETS: _COPIED, Tracing.ADMITS_MACHINE: _JOINED})
# The identity that an event creates consists of this prefix and the first word of the subject.
_CREATING: Final = _index_by_kind(
    {Tracing.CREATES_CLIENT: "", Tracing.CREATES_INVITATION: "join/", Tracing.CREATES_NODE: "node/"}
)
_SUPPLYING: Final[Mapping[str, tuple[str, ...]]] = _index_by_kind(
    {
        Tracing.SUPPLIES_ADDRESSES: (_MAIL, *_PHONES),
        Tracing.SUPPLIES_BYPASS: (BYPASS,),
        Tracing.SUPPLIES_RECOVERY_CODES: (RECOVERY_CODE,),
        Tracing.SUPPLIES_LINK: (_LINK,),
    }
)
_ACTIVATING: Final = _list_kinds(Tracing.ACTIVATES_TOKEN)
_REPLACING_A_LINK: Final = _list_kinds(Tracing.REPLACES_LINK)
# For so long after an event, a device can be added in the user's own name.
_SELF_SERVICE_MS: Final = _index_by_kind({Tracing.OPENS_PORTAL: SESSION_MS, Tracing.OPENS_APP: ACTIVATION_MS})


@dataclass(slots=True)
class _User:
    """The hold that the followed identities have on one user."""

    supplied: set[str] = field(default_factory=set)  # token IDs, names of the user's fields, and _LINK
    is_staff: bool = False
    self_service_until_ms: int = 0


class Trace:
    """Begins with the first identity that acts under the name `client`, which is written as for --client."""

    def __init__(self, client: str) -> None:
        if client.startswith(STAFF_USER):
            client = STAFF_USER + normalised_name(client.removeprefix(STAFF_USER))
        self._name = client if "/" in client else f"client/{client}"
        self._has_begun = False
        self._identities: dict[str, int] = {}  # each with the time since which it is followed
        self._tokens: set[str] = set()  # whoever has added a token knows its secret, whichever user gets it later
        self._users: dict[str, _User] = {}
        self._deleted: dict[str, _User] = {}
        self._renaming: AuditEvent | None = None
        self._sign_in: tuple[int, str, str, str] | None = None
        self._warnings: dict[str, str] = {}

    def includes(self, event: AuditEvent) -> bool:
        """Take the next event, and return whether it belongs to the trace."""
        name = event.user_id or event.pseudonym
        is_action = self._is_by_followed(event)
        user = self._users.pop(name, None) or _User()
        is_action |= event.by_user and event.at_ms < user.self_service_until_ms
        if self._uses_supplied(event, user):
            self._sign_in = _request_of(event)
        is_included = is_action or self._sign_in == _request_of(event)  # such as the session that a sign-in opens
        self._note_identity(event, is_followed=is_action)
        self._note_supplies(event, user, is_followed=is_included)
        self._keep(event, name, user)
        if is_action and (warning := _BEYOND_THE_TRACE.get(event.kind)):
            self._warnings[warning] = warning
        return is_included

    def warnings(self) -> list[str]:
        idle = f"{self._name} did nothing in this period; write an API key as key/NAME, and staff as person/USER"
        return [*([] if self._has_begun else [idle]), *self._warnings.values(), UNSEEN]

    def _is_by_followed(self, event: AuditEvent) -> bool:
        client = event.client
        staff = client.removeprefix(STAFF_USER) if client.startswith(STAFF_USER) else ""
        has_name = client == self._name or (not staff and client.startswith(f"{self._name}/"))
        if has_name and not self._has_begun:
            self._has_begun = True
            if staff:
                self._users.setdefault(staff, _User()).is_staff = True
            else:
                self._identities[client] = event.at_ms
        is_followed = client in self._identities or (staff in self._users and self._users[staff].is_staff)
        if has_name and not is_followed:
            warning = f"the name was given out again, and {client} is not followed from {moment(event.at_ms)} on"
            self._warnings.setdefault(client, f"{warning}; to follow that one, give this time as --since")
        return is_followed

    def _uses_supplied(self, event: AuditEvent, user: _User) -> bool:
        if event.kind == "link_used" or (event.kind == "session_opened" and event.subject in {"link", "email"}):
            return not user.supplied.isdisjoint((_LINK, _MAIL))
        used = _PHONES if event.token_id in {PHONE_CALL, TEXT_MESSAGE} else (event.token_id,)
        return bool(event.reason) and (event.token_id in self._tokens or not user.supplied.isdisjoint(used))

    def _note_identity(self, event: AuditEvent, *, is_followed: bool) -> None:
        """After a restore to an earlier time, somebody else may create the very same identity again."""
        if event.kind in _CREATING:
            identity = _CREATING[event.kind] + event.subject.partition(" ")[0]
            if is_followed:
                self._identities[identity] = event.at_ms
            elif event.at_ms >= self._identities.get(identity, 0):  # after a revert, two histories repeat older events
                self._identities.pop(identity, None)

    def _note_supplies(self, event: AuditEvent, user: _User, *, is_followed: bool) -> None:
        kind = event.kind
        supplies = (event.token_id,) if kind == "token_assigned" else _SUPPLYING.get(kind, event.changed)
        if is_followed:
            user.supplied.update(supplies)
            user.is_staff |= kind in {"role_set", "console_opened"}
            if kind in _ACTIVATING:
                self._tokens.add(event.token_id)
            if kind in _SELF_SERVICE_MS:
                user.self_service_until_ms = max(user.self_service_until_ms, event.at_ms + _SELF_SERVICE_MS[kind])
        else:
            user.supplied.difference_update(supplies)
        if kind in _REPLACING_A_LINK:
            user.supplied.discard(_LINK)
        if kind == "role_set" and event.subject == "none":
            user.is_staff = False

    def _keep(self, event: AuditEvent, name: str, user: _User) -> None:
        """Store what is known about the event's user, under the name that the user has after it."""
        former = self._renaming
        self._renaming = None
        if event.kind in ("user_deleted", "owned_user_erased"):
            self._deleted[name] = user
            return
        if event.kind == "user_added":
            user = _User(user.supplied & {*_SUPPLYING[event.kind]})
        elif event.kind == "user_restored":
            user = self._deleted.pop(name, user)
        elif event.kind == "user_renamed" and former is None:  # the event with the new name follows at once
            self._renaming = event
        elif event.kind == "user_renamed" and former is not None:
            user = self._users.pop(former.user_id or former.pseudonym, _User())
            if self._name == STAFF_USER + name and not self._has_begun:
                self._warnings[name] = f"{name} had another name before {moment(event.at_ms)}; trace that one too"
        if name and user != _User():
            self._users[name] = user


def _request_of(event: AuditEvent) -> tuple[int, str, str, str]:
    return event.index, event.client, event.request_id, event.pseudonym
