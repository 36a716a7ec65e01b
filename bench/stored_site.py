"""The files of a large site: a stopped node, its backup, and the archive of the sign-ins after that backup.

As a program, this module writes them in the format of the release in whose folder it starts; see `released`.
"""

import gc
import json
import os
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import chain, cycle, islice
from pathlib import Path
from typing import Final

from bench.cluster_under_test import CLIENT, KEK_FILE, NO_DATA_FILES
from bench.population import LoadUser, secret_of, users_and_tokens
from bench.ports import LOOPBACK, free_ports
from bench.real_users import after_tail, records_of, with_real_users, write_tail
from cluster.node import bootstrap
from cluster.node.clock import system_wall_ms
from cluster.node.configuration.options import BackupOptions
from cluster.node.directory import DATA_FILE
from cluster.raft.entries import pack_groups
from cluster.raft.messages import Group
from cluster.state.apply import Record, State
from cluster.state.core.codec import pack
from cluster.state.core.names import Address, client_prefix
from cluster.state.core.records import Role
from cluster.state.core.results import Reason
from cluster.state.sign_in.commands import Verify
from cluster.state.sign_in.records import ATTEMPTS
from cluster.state.tokens.records import TOKENS, Token, TokenStatus, TokenType
from cluster.state.users.records import USERS, User
from datastore.archive import archive_name, write_archive
from datastore.backups.files import BackupFiles
from datastore.backups.names import backup_name
from datastore.datafile import Identity, Position, write_data_file
from datastore.files import RealFiles, write_file
from datastore.keys import KeyRing, key_text, new_kek, write_kek_file
from datastore.segment import JournalEntry
from factors.otp import Algorithm, Otp

A_SECOND: Final = 10  # sign-ins
FIRST, BACKUPS, SUMMARY = "node-1", "backups", "site.json"
APP_USER: Final = "app@example.org"  # the only user with a time-based token
APP: Final = Otp(secret_of(-1), Algorithm.SHA1, 6)
APP_PERIOD_S: Final = 30
STOPPED_FOR_S: Final = 180  # when the files are written


def write_site(folder: Path, users: int, archive_s: int) -> None:
    """The summary is written last. Only the users who sign in are loaded into a state, which saves minutes."""
    files, began_ms = RealFiles(), system_wall_ms() - (archive_s + STOPPED_FOR_S) * 1_000
    (folder / BACKUPS).mkdir(mode=0o700, parents=True)
    keys = KeyRing.generate(new_kek(os.urandom), os.urandom)
    write_kek_file(files, str(folder / KEK_FILE), key_text(keys.kek))
    client, peer, metrics = (Address(LOOPBACK, port) for port in free_ports(3))
    node = bootstrap.NewNode(FIRST, client, peer, metrics)
    roles = Role.OPERATOR, Role.FRONTEND, Role.CONNECTOR
    cluster = bootstrap.new_cluster([node], {CLIENT: roles}, os.urandom, began_ms)
    cluster = replace(cluster, state=after_tail(cluster.state))
    (member_id,), identity, empty, at = cluster.members, cluster.identity, cluster.state, cluster.state.position
    bootstrap.write_client_files(files, folder, cluster, CLIENT, began_ms)
    bootstrap.write_first_files(files, folder / FIRST, cluster, member_id, keys, os.urandom, began_ms)
    write_tail(folder / FIRST, empty, identity, member_id, keys)
    text = bootstrap.configuration_text(node, f"file:../{KEK_FILE}", log={"file": "log"}, snapshots=NO_DATA_FILES)
    write_file(files, folder / FIRST / bootstrap.CONFIGURATION_FILE, text.encode())

    backup = folder / BACKUPS / backup_name(identity, at.index, began_ms)
    further = chain.from_iterable(records_of(number, at.stamp_ms) for number in range(users))
    records = _sort_records(
        chain(empty.records(), users_and_tokens(users, at.stamp_ms), further, _make_app_user(at.stamp_ms))
    )
    position = Position(at.index, at.term, at.stamp_ms, at.running_digest)
    write_data_file(files, str(backup), identity, keys, os.urandom, 1, position, began_ms, records)
    (folder / FIRST / DATA_FILE).unlink()
    (folder / FIRST / DATA_FILE).hardlink_to(backup)

    active = [LoadUser(number) for number in range(min(users, archive_s * A_SECOND))]
    state = with_real_users(empty, len(active))
    _write_archive(folder / BACKUPS, state, identity, keys, islice(cycle(active), archive_s * A_SECOND))
    summary = {"endpoint": str(client), "last_index": state.position.index, "first_user_counter": active[0].counter}
    summary["stopped_ms"] = state.position.stamp_ms
    (folder / SUMMARY).write_text(json.dumps(summary), encoding="utf-8")


def _make_app_user(now_ms: int) -> Iterator[Record]:
    token_id = "a" * 16
    token = Token(
        APP_USER, TokenType.TOTP, TokenStatus.ACTIVE, APP.algorithm, APP.digits, APP_PERIOD_S, APP.secret, now_ms
    )
    yield USERS.name, APP_USER.encode(), USERS.encode(User(enabled=True, created_ms=now_ms, token_ids=(token_id,)))
    yield TOKENS.name, token_id.encode(), TOKENS.encode(token)


def _sort_records(records: Iterable[Record]) -> Iterator[Record]:
    """Each table is almost in order already, so this is much faster than sorting them together."""
    tables = defaultdict[str, list[Record]](list)
    for record in records:
        tables[record[0]].append(record)
    return chain.from_iterable(sorted(tables.pop(name)) for name in sorted(tables))


def _write_archive(folder: Path, state: State, identity: Identity, keys: KeyRing, users: Iterator[LoadUser]) -> None:
    """Sign these users in. The files are as small as a node writes them, since only the next backup merges them."""
    while entries := [_sign_in(state, each) for each in islice(users, BackupOptions().archive_interval_s * A_SECOND)]:
        path, at = str(folder / archive_name(identity, entries[0].index, entries[-1].index)), state.position
        write_archive(BackupFiles(), path, identity, keys, os.urandom, at.stamp_ms, entries, at.running_digest)


def _sign_in(state: State, user: LoadUser) -> JournalEntry:
    index, term, at_ms = state.position.index + 1, state.position.term, state.position.stamp_ms + 1_000 // A_SECOND
    command = Verify(user.user_id, user.next_code(), application="VPN", address="198.18.100.100")
    client = f"{client_prefix(state.identity.cluster_id)}client/{CLIENT}"
    payload = state.pack_group([pack(command, request_id=f"{index:032}", client=client)])
    state.apply(index, term, at_ms, [payload])
    *_, last = state.read(ATTEMPTS, user.user_id.encode()) or []
    assert (last.at_ms, last.reason) == (at_ms, Reason.ACCEPTED), f"an archived sign-in was not accepted: {last}"
    return JournalEntry(pack_groups(at_ms, [Group(bytes(16), payload)]), index, term)


if __name__ == "__main__":
    assert Path(bootstrap.__file__).is_relative_to(Path.cwd()), f"the wrong version was imported: {bootstrap.__file__}"
    gc.disable()
    write_site(Path(sys.argv[1]), int(sys.argv[2]), int(sys.argv[3]))
