"""Runs the `watchword` command of an unpacked release: `python -P old_program.py DIRECTORY ARGUMENT…`.

With `--client PROFILE` instead of arguments it signs people in with the release's own client library: one JSON line
for each line of standard input, which names a user, a passcode and whether to use the stream.
"""

import asyncio
import json
import sys
from pathlib import Path


def main() -> None:
    _, directory, *arguments = sys.argv
    sys.path.insert(0, directory)
    sys.argv[1:] = arguments
    if arguments[0] == "--client":
        asyncio.run(sign_in(Path(arguments[1])))
        return
    from tools.entry_point import main as installed

    installed()


async def sign_in(profile: Path) -> None:
    from watchword.client import Client
    from watchword.errors import WatchwordError
    from watchword.profile import load_profile

    # On a busy machine, a PIN's hashes can take longer than the usual timeout.
    async with Client(load_profile(profile), timeout_s=30) as client, client.stream() as stream:
        while line := await asyncio.to_thread(sys.stdin.readline):
            user, passcode, streamed = json.loads(line)
            try:
                answer = await (stream if streamed else client).verify(user, passcode, application="dev")
                result = answer.decision
            except WatchwordError as error:
                result = f"{type(error).__name__}: {error}"
            sys.stdout.write(json.dumps([user, result]) + "\n")
            sys.stdout.flush()


if __name__ == "__main__":
    main()
