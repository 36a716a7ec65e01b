"""A revocation: one change after the recovery point that refuses somebody whom the restored state would admit."""

from collections.abc import Callable, Hashable
from dataclasses import dataclass
from enum import StrEnum, auto
from typing import Final, NamedTuple

from cluster.state.core.context import Context
from cluster.state.core.names import KEY, MACHINE
from cluster.state.core.store import Transaction

UNKNOWN: Final = "unknown"  # the caller of a change that only a backup shows
ALL: Final = "all"
_CLIENT: Final = "client/"
_NODE: Final = "node/"

Repeat = Callable[[Transaction, Context], None]


class Kind(StrEnum):
    """The kinds, in the order in which they are repeated. Deletions come last, so that they keep the others."""

    CODES_ENDED = auto()  # recovery codes and bypass codes, for whatever reason
    RULES_CHANGED = auto()
    GROUPS_CHANGED = auto()  # the permitted groups of an application
    SECRET_CHANGED = auto()
    RECIPIENT_REMOVED = auto()  # of backups
    CLIENT_REVOKED = auto()
    API_KEY_REVOKED = auto()
    MACHINE_REMOVED = auto()
    SERVICES_WITHDRAWN = auto()
    DIRECTORY_GROUPS_CHANGED = auto()
    USER_ENROLLED = auto()
    GROUP_JOINED = auto()
    GROUP_LEFT = auto()
    ROLE_REMOVED = auto()
    SCOPE_LIMITED = auto()
    PIN_CHANGED = auto()
    PHONE_LOST = auto()
    PHONE_CHANGED = auto()
    EMAIL_CHANGED = auto()
    VALUE_ENDED = auto()  # a group or a field's value that the user got after the recovery point, and lost again
    USER_BLOCKED = auto()
    USER_DISABLED = auto()
    TOKEN_DISABLED = auto()
    TOKEN_UNASSIGNED = auto()
    TOKEN_DELETED = auto()
    USER_DELETED = auto()
    USER_FORGOTTEN = auto()
    APPLICATION_REMOVED = auto()  # a program must have no users left
    DESTINATION_REMOVED = auto()  # no application may need it


class Target(NamedTuple):
    """What a revocation is about. `subject` and the names in it are those of the restored state.

    `detail` tells several of one subject apart. It may be a phone number, and is never shown.
    """

    kind: Kind
    subject: str
    detail: str = ""


@dataclass(frozen=True, slots=True)
class Revocation:
    """One caller's revocation. If two callers have made the same change, each has one.

    - `repeat` makes the change in the restored state. `restrict` is its reversible form, for data that may be forged.
    - `version` differs between two values for one target, and `at_ms` orders them.
    - `lifted_by` has the callers who have taken it back or replaced it. It counts again if all of them are undone.
    - `is_routine`: it affects nobody who could sign in, so it is not counted or shown.
    - `needs_review`: it may also let somebody in, so the operator is asked even about a single one.
    - `has_subject` is false if the restored state lacks its user or token, or has it as deleted. Then it only keeps an
      import, a directory or `watchword user restore` from letting that user in.
    - `is_loss`: a reported loss has caused it. `is_by_program`: its caller is a program that owns users.
    - `obstacle` says why it can't be repeated.
    """

    target: Target
    repeat: Repeat
    restrict: Repeat | None = None
    user: str = ""
    version: Hashable = None
    at_ms: int = 0
    caller: str = UNKNOWN
    lifted_by: frozenset[str] = frozenset()
    incarnation: int = 0
    is_proven: bool = True
    is_routine: bool = False
    needs_review: bool = False
    has_subject: bool = True
    is_loss: bool = False
    is_by_program: bool = False
    obstacle: str = ""

    @property
    def kind(self) -> Kind:
        return self.target.kind

    @property
    def reported_kind(self) -> Kind:
        """The kind under which an operator sees and undoes it. All that a reported loss has ended is one kind."""
        return Kind.PHONE_LOST if self.is_loss else self.kind

    @property
    def subject(self) -> str:
        return self.target.subject


def caller_of(identity: str) -> str:
    """The name under which an operator knows an identity in the log, such as `script`, `key/hr` or `person/anna`.

    A node's name says nothing, because nodes are the authors of what an earlier recovery has repeated.
    """
    if not identity or identity.startswith(_NODE):
        return UNKNOWN
    if identity.startswith((_CLIENT, KEY, MACHINE)):
        identity = "/".join(identity.split("/")[:2])  # without the generation
    name = identity.removeprefix(_CLIENT)
    return identity if name in {UNKNOWN, ALL} else name
