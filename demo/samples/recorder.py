"""Applies commands with past timestamps to a cluster's first state, before any of its nodes exists.

The real handlers decide them, so the users' pages, the dashboard and the audit trail agree. A running cluster has no
way to accept such history, because its log time never goes back.
"""

from dataclasses import replace
from pathlib import Path
from typing import Final

import msgspec

from cluster.node.events import trail
from cluster.node.events.addresses import key_of
from cluster.node.events.lines import Line, lines_of, methods_of
from cluster.state.apply import State, client_prefix
from cluster.state.clients.records import ROLES, Roles
from cluster.state.core import codec
from cluster.state.core.commands import VERSION, Command
from cluster.state.core.records import NO_ACCESS, AccessContext, Role
from cluster.state.core.results import Code, Result
from cluster.state.core.store import SINGLE
from cluster.state.genesis import GENESIS_INDEX
from cluster.state.settings.records import SETTINGS
from datastore.files import Files

CLIENT: Final = "client/sample-data"  # it has no certificate, and loses its roles at the end
_ROLES: Final = Roles(tuple(sorted((Role.OPERATOR, Role.FRONTEND, Role.PORTAL, Role.CONSOLE))))


class Recorder:
    """The caller advances `now_ms`. `settings` stay in effect afterward. No notices are queued for the past."""

    def __init__(self, first: State, start_ms: int, **settings: str) -> None:
        if first.position.index != GENESIS_INDEX:
            raise ValueError("sample history is only for a cluster that has never run")
        self.now_ms = self._start_ms = start_ms
        self.lines: list[Line] = []
        self._prefix = client_prefix(first.identity.cluster_id)
        self._settings = msgspec.structs.replace(first.settings, **settings)
        self.state = first
        # The sample commands name no console session.
        quiet = msgspec.structs.replace(self._settings, self_notices=0, access_without_passkey=1)
        self.state = self._reload_state(ROLES.encode(_ROLES), SETTINGS.encode(quiet))

    def _reload_state(self, roles: bytes | None, settings: bytes) -> State:
        records: dict[tuple[str, bytes], bytes | None] = {each[:2]: each[2] for each in self.state.records()}
        records |= {(ROLES.name, (self._prefix + CLIENT).encode()): roles, (SETTINGS.name, SINGLE): settings}
        kept = sorted((*key, value) for key, value in records.items() if value is not None)
        return State.load(replace(self.state.position, stamp_ms=self.now_ms), kept)

    @property
    def last_request_id(self) -> str:
        return f"sample-{self.state.position.index}"

    def run(
        self, command: Command, generated: bytes = b"", *, by: str = CLIENT, access: AccessContext = NO_ACCESS
    ) -> Result:
        """Apply a command as a log entry of its own, and keep its events."""
        state = self.state
        index = self.state.position.index + 1
        client = self._prefix + by
        packed = codec.pack(
            command, request_id=f"sample-{index}", client=client, generated=generated, version=VERSION, access=access
        )
        ((result,),) = state.apply(index, state.position.term, self.now_ms, [codec.pack_group([packed], self.now_ms)])
        assert result.code is Code.OK, (type(command), result.code, result.field)
        events = result.events
        methods = methods_of(state, result.events)
        self.lines += lines_of(
            index, self.now_ms, events, state.pseudonyms.pseudonym_of, self._prefix, key_of(state), methods
        )
        return result

    def final_state(self) -> State:
        """Return the state with which the nodes start."""
        return self._reload_state(None, SETTINGS.encode(self._settings))

    def write_trail(self, files: Files, node: Path, member_id: str) -> None:
        """Write the history as the first file of a node's audit trail. Raises DatastoreError."""
        owner = trail.Owner(member_id, self.state.identity.cluster_id, self.state.identity.incarnation_id)
        clock_ms = self._start_ms
        written = trail.Trail.open(
            files, str(node / trail.DIRECTORY), owner, GENESIS_INDEX, lambda: clock_ms, trail.TrailLimits()
        )
        try:
            written.append(self.lines)
            clock_ms = self.now_ms
            written.note_position(self.state.position.index)
            written.rotate()  # a starting node verifies its last file
        finally:
            written.close()
