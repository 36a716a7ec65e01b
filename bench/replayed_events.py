"""The time and memory of `watchword events search --backups` for a period, and for one that is ten times as long.

    python -m bench.replayed_events [--people 10000] [--days 3]

Each user signs in once a day. There is an archive file for each hour, a backup at the beginning, and two at the end.
Every event matches the search, which is its slowest case. The command exits with 1 if a target is missed.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
import time
from multiprocessing import get_context
from pathlib import Path
from typing import Any, Final

from bench.population import populated, secret_of, user_id
from cluster.node import bootstrap
from cluster.node.events.lines import timestamp
from cluster.raft.entries import pack_groups
from cluster.raft.messages import Group
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.names import Address, client_prefix
from cluster.state.core.records import Role
from cluster.state.sign_in.commands import Verify
from datastore.archive import archive_name, write_archive
from datastore.backups.files import BackupFiles
from datastore.backups.names import backup_name
from datastore.datafile import Position, write_data_file
from datastore.files import RealFiles
from datastore.keys import KeyRing, key_text, new_kek, write_kek_file
from datastore.segment import JournalEntry
from factors.otp import Algorithm, Otp, code_at

DAY_MS: Final = 86_400_000
LONGER, SLOWER_MAX = 10, 12


def _write(directory: Path, people: int, days: int, began_ms: int) -> None:
    node = bootstrap.NewNode("node-1", Address("127.0.0.1", 7400), Address("127.0.0.1", 7401))
    cluster = bootstrap.new_cluster([node], {"op": (Role.OPERATOR,), "vpn": (Role.FRONTEND,)}, os.urandom, began_ms)
    state, identity, keys = (
        populated(cluster.state, people),
        cluster.identity,
        KeyRing.generate(new_kek(os.urandom), os.urandom),
    )
    write_kek_file(RealFiles(), str(directory / "kek.key"), key_text(keys.kek))
    (folder := directory / "backups").mkdir(mode=0o700)

    def back_up() -> None:
        at = state.position
        path, place = (
            folder / backup_name(identity, at.index, at.stamp_ms),
            Position(at.index, at.term, at.stamp_ms, at.running_digest),
        )
        write_data_file(BackupFiles(), str(path), identity, keys, os.urandom, 1, place, at.stamp_ms, state.records())

    def sign_in(number: int) -> JournalEntry:
        (day, user), at_ms = divmod(number, people), began_ms + number * DAY_MS // people
        command = Verify(user_id(user), code_at(Otp(secret_of(user), Algorithm.SHA1, 6), day), "", "vpn", "192.0.2.7")
        payload = pack_group(
            [pack(command, request_id=str(number), client=f"{client_prefix(identity.cluster_id)}client/vpn")]
        )
        state.apply(state.position.index + 1, 1, at_ms, [payload])
        return JournalEntry(pack_groups(at_ms, [Group(bytes(16), payload)]), state.position.index, 1)

    back_up()
    for hour in range(24 * days):
        entries = [*map(sign_in, range(hour * people // 24, (hour + 1) * people // 24))]
        path, at = str(folder / archive_name(identity, entries[0].index, entries[-1].index)), state.position
        write_archive(BackupFiles(), path, identity, keys, os.urandom, at.stamp_ms, entries, at.running_digest)
        if hour >= 24 * days - 2:
            back_up()


def _measured(directory: Path, *words: str) -> tuple[dict[str, float], Any]:
    """Run a command. The memory is the peak of its largest process, so a drill's node doesn't count in addition."""
    command = [str(Path(sys.executable).with_name("watchword")), *words, "--kek", "kek.key", "--json"]
    began = time.monotonic()
    with subprocess.Popen(command, cwd=directory, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None, "it is a pipe"
        answer = process.stdout.read()
        _, status, used = os.wait4(process.pid, 0)
    assert status == 0, f"{words[0]} has failed: {answer!r}"
    seconds = {"seconds": time.monotonic() - began, "processor_seconds": used.ru_utime + used.ru_stime}
    return {name: round(each, 1) for name, each in seconds.items()} | {"peak_mib": used.ru_maxrss >> 10}, json.loads(
        answer
    )


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--people", type=int, default=10_000)
    parser.add_argument("--days", type=int, default=3, help="the shorter period")
    asked = parser.parse_args()
    began_ms, figures = time.time_ns() // 1_000_000 - LONGER * asked.days * DAY_MS, {}
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        with get_context("spawn").Pool(1) as writer:  # this process must stay small, since children inherit its peak
            writer.apply(_write, (directory, asked.people, LONGER * asked.days, began_ms))
        for label, days in (("short", asked.days), ("long", LONGER * asked.days)):
            until = timestamp(began_ms + days * DAY_MS)
            figures[label], answer = _measured(directory, "events", "search", "--backups", "backups", "--until", until)
            last = answer["events"][-1]
            assert (last["request_id"], last["decision"]) == (str(days * asked.people - 1), "ACCEPT"), last
        figures["drill"], _ = _measured(directory, "drill", "--from", "backups")
    slower = figures["long"]["seconds"] / figures["short"]["seconds"]
    print(json.dumps({**figures, "times_as_long": round(slower, 1)}))
    return int(slower > SLOWER_MAX or figures["long"]["peak_mib"] > figures["drill"]["peak_mib"])


if __name__ == "__main__":
    sys.exit(main())
