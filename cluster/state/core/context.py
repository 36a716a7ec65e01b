"""What a handler gets besides its command and the transaction."""

from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Any, Protocol

from cluster.state.core.names import KEY, STAFF_USER
from cluster.state.core.records import NO_ACCESS, AccessContext, Record, Role
from cluster.state.core.results import ChangeEvent, Code, Event, Result
from cluster.state.core.rule_index import NO_RULES, RuleIndex
from cluster.state.core.store import IDENTITY, SINGLE, Table
from cluster.state.settings.records import Rules


class Context(Record, frozen=True):
    """The request that a command belongs to, and the moment in the log at which it is applied."""

    now_ms: int  # the log's time
    rules: Rules
    client: str  # the identity in the client's certificate
    client_short: str  # the same identity without `watchword://CLUSTER/`, as records store it
    request_id: str
    generated: bytes
    roles: frozenset[Role]  # of the client
    command_version: int  # the cluster's version; compare it with a name in `features`
    access: AccessContext = NO_ACCESS  # what the front end says about a sign-in; see `rules.enforcement.place_of`
    access_rules: RuleIndex = NO_RULES
    applications: Mapping[str, frozenset[str]] = MappingProxyType({})  # of the site, by their service
    session: bytes = b""  # as in Envelope

    @property
    def person(self) -> str | None:
        """The user id of the staff member who issued the command in the console; None for a certificate."""
        return self.client_short.removeprefix(STAFF_USER) if self.client_short.startswith(STAFF_USER) else None

    @property
    def is_api_key(self) -> bool:
        return self.client_short.startswith(KEY)

    @property
    def is_operator_certificate(self) -> bool:
        """Whether an operator issued the command with a certificate, not in the console or with an API key."""
        return Role.OPERATOR in self.roles and self.person is None and not self.is_api_key

    def service_of(self, application: str) -> str:
        """The service of the site that has this application, or an empty string."""
        return next((service for service, names in self.applications.items() if application in names), "")

    def event(self, kind: str, user_id: str, token_id: str = "") -> Event:
        """An event about a user."""
        return Event(kind, self.client, self.request_id, user_id, token_id)

    def user_result(self, kind: str, user_id: str, token_id: str = "") -> Result:
        """The result of a command that changed a user, or the user's token, with one event."""
        return Result(Code.OK, value=token_id, events=(self.event(kind, user_id, token_id),))

    def change_event(self, kind: str, subject: str, user_id: str = "", token_id: str = "") -> Event:
        """An event that says what was changed, or why."""
        return ChangeEvent(kind, self.client, self.request_id, user_id, token_id, subject=subject)

    def change_result(self, kind: str, subject: str, answer: str = "") -> Result:
        """The result of a command that changed something other than a user, with one event."""
        return Result(Code.OK, value=answer, events=(self.change_event(kind, subject),))


class Reads(Protocol):
    """Read access to records, which both the state and a transaction provide."""

    def read[R](self, table: Table[R], key: bytes) -> R | None: ...
    def read_packed(self, table: Table[Any], key: bytes) -> bytes | None: ...
    def keys(self, table: Table[Any]) -> Sequence[bytes]: ...
    def find(self, table: Table[Any], term: bytes) -> list[bytes]: ...
    def has(self, table: Table[Any], term: bytes) -> bool: ...


def command_version_of(reads: Reads) -> int:
    """The cluster's command version, for code that also runs outside of a handler."""
    identity = reads.read(IDENTITY, SINGLE)
    assert identity is not None, "every state has one"
    return identity.command_version
