"""The keys that a node's files are encrypted with, and their replacement while the node runs.

The replicated state says which keys are wanted (`cluster.state.members.key_rotation`); the headers of the files say
which are in use.

`tick` compares both and makes the next step. It keeps nothing that a restart would need, so after a crash the
next `tick` goes on from the files. DESIGN.md lists the steps.
"""

import math
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from structlog.typing import FilteringBoundLogger

from cluster.node.consensus.node_commands import NodeCommands
from cluster.node.consensus.proposer import Unavailable
from cluster.node.key_ring import lacks_current_kek, ring_of
from cluster.node.offload import Offload
from cluster.node.problems import Problems
from cluster.node.storage.data_files import DataFiles
from cluster.node.storage.opened_node import OpenedNode
from cluster.state.apply import State
from cluster.state.core.results import Result
from cluster.state.members.commands import FinishKeyExchange
from cluster.state.members.key_rotation import list_members_behind, rotation
from cluster.state.members.records import MEMBER_REPORTS, KeyRotation, MemberReport
from datastore.errors import Damaged, DatastoreError, ForeignFile, NewerFormat, StorageFailed, WrongKey
from datastore.keys import KeyEncryptionKey, KeyRing, new_data_key
from datastore.segment import SCHEMA
from watchword.version import __version__

INTERVAL_S: Final = 0.2
RETRY_S: Final = 10.0  # after an older file could not be encrypted again
KEK_MISSING: Final = "kek_missing"
FILE_LEFT_BEHIND: Final = "kek_still_needed"
_UNREADABLE: Final = (Damaged, ForeignFile, NewerFormat)


class FileKeys:
    """Applies key rotations to the node's files. Call `tick` often, in the event loop.

    `ring` has the keys for new files. `write_data_file()` begins to write a data file even if the state has not
    changed, and returns False if it cannot now. `leads()` says whether this node is the leader.
    """

    def __init__(
        self,
        opened: OpenedNode,
        data_files: DataFiles,
        commands: NodeCommands,
        *,
        state: Callable[[], State],
        leads: Callable[[], bool],
        write_data_file: Callable[[], bool],
        worker: Offload,
        random: Callable[[int], bytes],
        monotonic: Callable[[], float],
        on_failure: Callable[[Exception], None],
        problems: Problems,
        log: FilteringBoundLogger,
    ) -> None:
        self.ring = opened.keys
        # Whether the node's private key can be read with that key-encryption key alone. `FileReloader` sets this.
        self.private_key_follows: Callable[[str], bool] = lambda _kek_id: True
        self._member_id = opened.member_id
        self._held = opened.keys.keks
        self._journal = opened.journal
        self._data_files = data_files
        self._commands = commands
        self._state = state
        self._leads = leads
        self._write_data_file = write_data_file
        self._worker = worker
        self._random = random
        self._monotonic = monotonic
        self._on_failure = on_failure
        self._set_problem = problems.set
        self._log = log
        self._next_at = -math.inf
        self._asked_of_journal = 0  # the number of the data key that the journal's next segment is to use
        self._sealing = False
        self._sealed = 0  # the rotation for which the current key opens all older files
        self._skipped: set[str] = set()  # the paths of older files that no key opens
        self._finishing = False
        self._reached: int | None = None  # the rotation that this node reports

    def report(self) -> MemberReport:
        """This node's report to the cluster: its version, the keys that it holds, and the rotation it has reached."""
        state = self._state()
        number = self._reached
        if number is None:  # the first tick after a start is still to come
            known = state.read(MEMBER_REPORTS, self._member_id.encode())
            number = known.data_key_number if known else 0
        return MemberReport(
            state.vocabulary.version, __version__, tuple(sorted({kek.id for kek in self._held})), number
        )

    def hold_keks(self, keks: Sequence[KeyEncryptionKey]) -> None:
        """Take the key-encryption keys that the configuration names now, that of `kek` first."""
        self._held = tuple(keks)
        self._next_at = -math.inf

    def tick(self) -> None:
        """Use the present schema and the cluster's keys, and take a step toward files that need no other keys."""
        now = self._monotonic()
        state = self._state()
        if now < self._next_at or not state.position.index:
            return
        self._next_at = now + INTERVAL_S
        self._journal.raise_schema(SCHEMA)  # Stored by 0.10.0: a journal with counted nonces
        wanted = rotation(state)
        is_kek_missing = lacks_current_kek(wanted, self._held)
        self._set_problem(KEK_MISSING, _describe_missing_kek(wanted) if is_kek_missing else None)
        if is_kek_missing:
            # Go on with the keys in use: files can still be opened, and this node does not report the new rotation.
            held = tuple(kek for kek in self._held if kek not in self.ring.wrapping)
            self._use_ring(replace(self.ring, held=held))
        else:
            self._use_ring(self._wanted_ring(wanted))
        self._reached = wanted.number if self._advance_rotation(wanted) else self._number_behind(wanted)
        if wanted.previous_kek_id and not self._finishing and self._leads() and not list_members_behind(state):
            command = FinishKeyExchange(wanted.number)
            self._finishing = self._commands.submit(command, f"keys-{wanted.number}", self._on_exchange_finished)

    def _wanted_ring(self, wanted: KeyRotation) -> KeyRing:
        ring = ring_of(wanted, self.ring.active, self._held, (self.ring.kek.id,))
        if ring.active.number < wanted.number:
            ring = replace(ring, active=new_data_key(self._random, wanted.number))
        return ring

    def _use_ring(self, ring: KeyRing) -> None:
        before = self.ring
        if ring == before:
            return
        self.ring = ring
        self._data_files.use_keys(ring)
        if (ring.active, ring.wrapping) != (before.active, before.wrapping):
            self._use_in_journal()
            self._log.info("keys_in_use", number=ring.active.number, keks=[kek.id for kek in ring.wrapping])

    def _use_in_journal(self) -> None:
        self._asked_of_journal = self.ring.active.number
        self._journal.use_keys(self.ring)

    def _advance_rotation(self, wanted: KeyRotation) -> bool:
        """Begin the next step of the rotation, if there is one. Returns whether all files use the wanted keys."""
        number = wanted.number
        if self.ring.active.number < number:
            return False  # the current key is missing
        if self._journal.key_number < number and self._asked_of_journal < number:
            self._use_in_journal()  # a crash came between the data file and the journal
        if self._data_files.current.key_number < number:
            self._write_data_file()
            return False
        if self._journal.key_number < number:
            return False
        if wanted.previous_kek_id or not number:
            return True
        if self._sealed == number:
            return self.private_key_follows(self.ring.kek.id)
        self._seal_older_files(number)
        return False

    def _number_behind(self, wanted: KeyRotation) -> int:
        """The rotation to report while the wanted one is unfinished: an earlier one that all files have reached."""
        return max(0, min(self._journal.key_number, self._data_files.current.key_number, wanted.number - 1))

    # Older files whose data key is encrypted with a key-encryption key that is being withdrawn

    def _seal_older_files(self, number: int) -> None:
        """Re-encrypt the next older file. Only one at a time, so that other work can run in the worker."""
        if self._sealing:
            return
        self._sealing = True
        ring = self.ring
        segments = self._journal.hold_segments()
        skipped = frozenset(self._skipped)

        def on_sealed(path: str | None) -> None:
            self._sealing = False
            self._journal.release_segments()
            self._next_at = -math.inf
            if path is None:  # none was left
                self._sealed = number
                self._set_problem(FILE_LEFT_BEHIND, None)
            else:
                self._log.info("kept_file_sealed_anew", path=path, number=number)

        def on_failure(error: Exception) -> None:
            self._sealing = False
            self._journal.release_segments()
            if isinstance(error, StorageFailed) or not isinstance(error, DatastoreError):
                self._on_failure(error)
                return
            self._log.warning("kept_file_not_sealed_anew", reason=str(error))
            if isinstance(error, _UNREADABLE):
                self._skipped.add(error.path)  # no key opens it
                return
            self._next_at = self._monotonic() + RETRY_S
            if isinstance(error, WrongKey):
                self._set_problem(FILE_LEFT_BEHIND, str(error))

        self._worker(lambda: self._data_files.seal_next(segments, ring, skipped), on_sealed, on_failure)

    def _on_exchange_finished(self, _outcome: Result | Unavailable) -> None:
        self._finishing = False  # if the command had no effect, the next tick proposes it again


def _describe_missing_kek(wanted: KeyRotation) -> str:
    return (
        f"key-encryption key {wanted.kek_id} is the cluster's current key, but this node's configuration lacks it: "
        "set it as"
        " `kek` or `next_kek`, or the node will not start once its files need that key alone"
    )
