"""Mutants of restoring and archiving: each leaves out one step that keeps a promise."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from cluster.node.backup.archiver import Archiver
from cluster.node.backup.automatic_backups import NodeLog
from cluster.node.restore import source
from cluster.raft.dispatch import Dispatcher
from cluster.state import restored_state
from cluster.state.apply import Record
from cluster.state.clients import leases
from cluster.state.sign_in.records import BYPASSES, RECOVERY_CODES
from cluster.state.tokens.records import Token
from tests.simulation import backups, process

_Work = restored_state._StateConverter


def leave_the_steps_of_the_present_open(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(_Work, "_close_time_steps", lambda self, key, token: token)


def leave_the_counters_where_they_were(patch: pytest.MonkeyPatch) -> None:
    def where_it_was(self: _Work, key: bytes, token: Token) -> Token:
        return token

    patch.setattr(_Work, "_close_counters", where_it_was)


def leave_recovery_codes_and_bypasses_open(patch: pytest.MonkeyPatch) -> None:
    def kept(table: str) -> Callable[[Any, bytes, bytes], Iterator[Record]]:
        return lambda self, key, packed: iter([(table, key, packed)])

    patch.setattr(_Work, "_convert_recovery_codes", kept(RECOVERY_CODES.name))
    patch.setattr(_Work, "_convert_bypass", kept(BYPASSES.name))


def give_epochs_anew(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(leases, "epoch_floor", lambda incarnation_counter: 0)
    patch.setattr(restored_state, "epoch_floor", lambda incarnation_counter: 0)


def archive_what_is_not_committed(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(NodeLog, "applied_index", property(lambda self: self._consensus.journal.last_index))


def leave_gaps(patch: pytest.MonkeyPatch) -> None:
    """Makes gaps in the archive likely, and suppresses the backup that would bridge them."""
    patch.setattr(backups, "SCHEDULED_S", (60.0, 60.0))
    patch.setattr(backups, "INTERVALS_S", (2.0,))
    patch.setattr(backups, "MOUNT_TROUBLED", 0.0)
    patch.setattr(process, "FAULTY_FILLING_BYTES", 0)
    patch.setattr(Archiver, "wants_backup", property(lambda self: False, lambda self, wanted: None), raising=False)


def leave_the_journal_out(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(source, "replay", lambda state, entries, source, until=None: None)


def listen_to_another_incarnation(patch: pytest.MonkeyPatch) -> None:
    admit = Dispatcher.admit

    def careless(self: Dispatcher, member_id: str, frame: Any) -> bool:
        object.__setattr__(frame, "incarnation", self.sender.incarnation)
        return admit(self, member_id, frame)

    patch.setattr(Dispatcher, "admit", careless)
