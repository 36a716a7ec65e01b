"""A restore to an earlier moment drops later entries, but codes that were used in them stay invalid."""

import os
import shutil
from base64 import b32encode
from pathlib import Path

import pytest

from cluster.node.restore.source import RecoveredState
from cluster.node.storage.replay import Until
from cluster.raft import entries
from cluster.raft.messages import Group
from cluster.state.apply import State
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.commands import Command
from cluster.state.restored_state import ClockIsEarlier, Options, Successor, reincarnate
from cluster.state.sign_in.commands import Verify
from cluster.state.tokens.commands import AddToken, DeleteToken, ResyncToken
from cluster.state.tokens.records import TOKENS, Token, TokenType
from cluster.state.users.commands import AddUser
from datastore.header import Identity
from datastore.journal import JournalEntry
from factors.otp import Algorithm, Otp, code_at, step_at
from tests.support.node.new_member import MEMBER
from tests.support.node.stopped import KEYS, NOW, SECOND, Stopped, flip, stopped_node, write_copy
from tools.output import Output
from tools.restore.offsite_fetcher import RecoveryTarget
from tools.restore.preparation import Purpose, prepare
from tools.restore.request import RestoreRequest
from tools.restore.restore_keys import RestoreKeys

SECRET = b"12345678901234567890"
OTHER_SECRET = SECRET[::-1]
OTP, OTHER_OTP = (Otp(secret, Algorithm.SHA1, 6) for secret in (SECRET, OTHER_SECRET))
USES = 40
FIRST_USE, RESYNC, DELETED = 5, 5 + USES, 6 + USES
LAST = 8 + USES


class Used(Stopped):
    """The journal of a node. An HOTP token is used USES times, then deleted; a TOTP token is resynchronised."""

    def command(self, index: int) -> tuple[Command, str, bytes]:
        vpn = f"watchword://{self.identity.cluster_id}/client/vpn"
        hotp, totp = (b32encode(n.to_bytes(10, "big")).decode().lower() for n in (3, 4))
        match index:
            case 2:
                return AddUser("anna"), self.operator, b""
            case 3:
                command = AddToken("anna", TokenType.HOTP, period_s=0, secret=SECRET)
                return command, self.operator, (3).to_bytes(10, "big") + bytes(20)
            case 4:
                return (
                    AddToken("anna", TokenType.TOTP, secret=OTHER_SECRET),
                    self.operator,
                    (4).to_bytes(10, "big") + bytes(20),
                )
            case _ if index == RESYNC:
                step = step_at(NOW + SECOND * index, 30) + 20
                return ResyncToken(totp, code_at(OTHER_OTP, step), code_at(OTHER_OTP, step + 1)), self.operator, b""
            case _ if index == DELETED:
                return DeleteToken(hotp), self.operator, b""
            case _ if FIRST_USE <= index < RESYNC:
                return Verify("anna", code_at(OTP, index - FIRST_USE), hotp), vpn, b""
        return AddUser(f"user-{index}"), self.operator, b""

    def entry(self, index: int, term: int = 1) -> JournalEntry:
        command, client, generated = self.command(index)
        packed = pack(command, request_id=f"r-{index}", client=client, generated=generated)
        group = Group(bytes(16), pack_group([packed]))
        return JournalEntry(entries.pack_groups(NOW + SECOND * index, [group]), index, term)


@pytest.fixture
def node(tmp_path: Path) -> Used:
    stopped = stopped_node(tmp_path)
    return Used(stopped.directory, stopped.cluster)


def recover(source: Path, until: Until) -> RecoveredState:
    return prepare(
        RestoreRequest(source, RestoreKeys(KEYS), RecoveryTarget(until)), Purpose.RESTORE, Output(), NOW + 100 * SECOND
    ).recovered


def tokens_of(state: State) -> tuple[Token, Token]:
    found = {token.type: token for key in state.keys(TOKENS) if (token := state.read(TOKENS, key)) is not None}
    return found[TokenType.HOTP], found[TokenType.TOTP]


def restored(recovered: RecoveredState, now_ms: int = NOW + 100 * SECOND, *, accept: bool = False) -> State:
    successor = Successor(recovered.highest_incarnation + 1, "2c" * 16, "ee" * 16, MEMBER, now_ms)
    options = Options(accept_earlier_clock=accept)
    return reincarnate(recovered.state, successor, options, recovered.later)[0]


def assert_all_spent(recovered: RecoveredState) -> None:
    assert recovered.state.position.index == 6
    assert tokens_of(recovered.state)[0].counter == 2, "the state itself is that of the moment"
    hotp, totp = tokens_of(restored(recovered))
    assert hotp.counter == USES + 20
    assert totp.last_step >= step_at(NOW + SECOND * RESYNC, 30) + 21


def test_a_moment_in_a_journal(node: Used) -> None:
    node.append(LAST)
    assert_all_spent(recover(node.directory, Until(index=6)))
    assert_all_spent(recover(node.directory, Until(stamp_ms=NOW + 6 * SECOND)))


def test_a_moment_in_an_archive(node: Used, tmp_path: Path) -> None:
    shelf = tmp_path / "shelf"
    shelf.mkdir()
    node.backup(shelf / "1.backup", 4)
    node.backup(shelf / "2.backup", LAST)
    node.archive(shelf, 5, 20)
    node.archive(shelf, 21, LAST)
    assert_all_spent(recover(shelf, Until(index=6)))


def test_a_moment_before_a_gap_that_a_later_backup_bridges(node: Used, tmp_path: Path) -> None:
    shelf = tmp_path / "shelf"
    shelf.mkdir()
    node.backup(shelf / "1.backup", 4)
    node.archive(shelf, 5, 10)
    node.backup(shelf / "2.backup", 30)
    node.archive(shelf, 28, LAST)
    assert_all_spent(recover(shelf, Until(index=6)))


def test_a_moment_in_an_incarnation_before_a_restore(node: Used, tmp_path: Path) -> None:
    shelf = tmp_path / "shelf"
    shelf.mkdir()
    node.backup(shelf / "1.backup", 6)
    successor = Successor(2, "02" * 16, "ab" * 16, MEMBER, NOW + 60 * SECOND)
    later = reincarnate(node.state_at(RESYNC), successor, Options())[0]
    write_copy(shelf / "2.backup", Identity(node.identity.cluster_id, 2, "02" * 16), later)
    recovered = recover(shelf, Until(stamp_ms=NOW + 7 * SECOND))
    began = USES + 20  # the later incarnation began with a jump
    assert tokens_of(restored(recovered))[0].counter == began + 20


def test_later_entries_that_cannot_be_read_are_reported(node: Used, tmp_path: Path) -> None:
    shelf = tmp_path / "shelf"
    shelf.mkdir()
    node.backup(shelf / "1.backup", 4)
    node.archive(shelf, 5, 20)
    flip(node.archive(shelf, 21, LAST))
    recovered = recover(shelf, Until(index=6))
    assert "is not known which codes were used after entry 20" in recovered.passed_over[0]
    assert tokens_of(restored(recovered))[0].counter == 16 + 20


def test_a_clock_between_the_moment_and_the_last_entry_that_is_known(node: Used) -> None:
    node.append(LAST)
    recovered = recover(node.directory, Until(index=6))
    with pytest.raises(ClockIsEarlier):
        restored(recovered, NOW + 7 * SECOND)
    assert tokens_of(restored(recovered, NOW + 7 * SECOND, accept=True))[0].counter == USES + 20


def test_the_latest_moment_knows_nothing_later(node: Used) -> None:
    node.append(LAST)
    assert not recover(node.directory, Until()).later.tokens
    copy = node.directory.with_name("copy")
    shutil.copy(node.directory / "mfa.data", copy)
    assert os.path.exists(copy)
    assert not recover(copy, Until(index=1)).later.tokens
