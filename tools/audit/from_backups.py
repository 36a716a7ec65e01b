"""Answers a search from the backups. Replaying the archive gives the same events that the nodes have recorded."""

from collections.abc import Sequence
from functools import partial
from typing import Final

from cluster.node.events.addresses import key_of
from cluster.node.events.lines import lines_of
from cluster.node.events.pages import match_line
from cluster.services.audit.event_source import Wanted
from cluster.services.audit.events import event_message
from cluster.state.apply import State
from cluster.state.core.names import client_prefix
from cluster.state.core.results import Result
from cluster.state.users import former_users
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS
from tools.audit.selection import Selection, filter_of
from tools.cluster.history import Found, merge_periods
from tools.output import Output
from tools.progress import Progress
from tools.restore import preparation
from tools.restore.request import RestoreRequest
from tools.times import moment
from watchword.errors import NotFound
from watchword.names import normalised_name
from watchword.user_search import is_called
from watchword.v1.events_pb2 import ReadEventsRequest

# These events are about a real user, although the name may be gone from the state after them.
_ENDING_A_NAME: Final = frozenset({"user_deleted", "user_renamed", "user_forgotten"})


def search(backups: RestoreRequest, request: ReadEventsRequest, output: Output, *, trace: bool = False) -> Found:
    """Raises NodeError, DatastoreError and WatchwordError."""
    backups = backups.for_period(request.since_ms, request.until_ms)
    with preparation.open_source(backups, output) as source:

        def replay() -> tuple[Found, set[str]]:
            with Progress("replaying") as progress:
                new_observer = partial(_Observer, request, progress, trace=trace)
                done, warnings = preparation.read_period(source, backups, new_observer, output)
            found = done.observer.selection.build_result(merge_periods(done.missing))
            found.warnings += warnings
            return found, done.observer.meant

        found, meant = replay()
        name = request.user_id
        if not name or request.pseudonym or normalised_name(name) in {*meant, *(e.user_id for e in found.events)}:
            return found
        if len(meant) > 1:
            raise NotFound(f"several users are called {name}", advice="give the user name", reason="AMBIGUOUS_USER")
        if meant:
            request.user_id = meant.pop()
            output.note(f"{name} is the user {request.user_id}, so the search is repeated with that name.")
            return replay()[0]
        if not found.events:
            found.warnings.append(f"no user in these backups has the name or email address {name}")
        return found


class _Observer:
    """Implements `period.Observer`. `meant` gets the users whom the text of --user may stand for."""

    def __init__(self, request: ReadEventsRequest, progress: Progress, *, trace: bool) -> None:
        self.selection = Selection(request, trace=trace)
        self.meant = set[str]()
        self._user = request.user_id
        self._progress = progress
        self._wanted = Wanted()
        self._first_ms = 0
        self._last_ms = 0

    def on_backup_loaded(self, state: State, last_ms: int) -> None:
        # A break-in restore changes their key.
        self._wanted = filter_of(self.selection.needed, state.pseudonyms.pseudonym_of)
        self._first_ms = state.position.stamp_ms
        self._last_ms = last_ms

    def on_entry_applied(self, state: State, stamp_ms: int, results: Sequence[Sequence[Result]]) -> None:
        self._progress.part(max(0, stamp_ms - self._first_ms), self._last_ms - self._first_ms, moment(stamp_ms))
        events = [event for group in results for result in group for event in result.events]
        if not events or stamp_ms < self._wanted.since_ms:
            return
        ended = {each.user_id for each in events if each.kind in _ENDING_A_NAME}
        names = dict[str, str]()

        def pseudonym_of(user_id: str) -> str:
            pseudonym = state.pseudonyms.pseudonym_of(user_id)
            # An unknown name that was typed at a sign-in may be a password, so it is never shown.
            if user_id in ended or former_users.is_named(state, user_id.encode()):
                names[pseudonym] = user_id
            return pseudonym

        prefix = client_prefix(state.identity.cluster_id)
        key = key_of(state)
        for line in lines_of(state.position.index, stamp_ms, events, pseudonym_of, prefix, key_of(state)):
            if record := match_line(line, b"", self._wanted, key):
                self.selection.take(event_message(record, names, node=""))

    def on_history_end(self, state: State) -> None:
        if not self._user:
            return
        if former_users.is_named(state, (name := normalised_name(self._user)).encode()):
            self.meant.add(name)
            return
        for key in state.keys(USERS):
            details = state.read(USER_DETAILS, key) or NOBODY
            if is_called(self._user, key.decode(), details.display_name, details.mail):
                self.meant.add(key.decode())
