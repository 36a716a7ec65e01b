"""Replays logs with an unpacked release: `python -P archived_replay.py DIRECTORY`.

It reads a list of `released_logs.Log` as msgpack, and writes the running digest and the records after each.
"""

import sys

import msgspec


def main() -> None:
    sys.path.insert(0, sys.argv[1])
    from cluster.state import apply

    assert apply.__file__.startswith(sys.argv[1]), "this is not the archived program"
    ends = []
    for position, records, steps, *_ in msgspec.msgpack.decode(sys.stdin.buffer.read()):
        try:
            state = apply.State.load(apply.Position(*position), map(tuple, records))
        except apply.DamagedState, apply.NewerState:
            ends.append((b"", []))
            continue
        for name, arguments in steps:
            getattr(state, name)(*arguments)
        ends.append((state.running_digest, list(state.records())))
    sys.stdout.buffer.write(msgspec.msgpack.encode(ends))


if __name__ == "__main__":
    main()
