"""A front end that signs one user in again and again: `front_end.py PROFILE USER CODES`. It runs on a test machine.

It prints the result and the duration of each sign-in on a line.
"""

import sys
import time
from pathlib import Path

from watchword.blocking import BlockingClient
from watchword.errors import WatchwordError
from watchword.profile import load_profile

PAUSE_S = 0.3


def main(profile: str, user: str, codes: str) -> None:
    with BlockingClient(load_profile(Path(profile))) as client:
        for code in Path(codes).read_text().split():
            began_s = time.monotonic()
            try:
                result = "accepted" if client.verify(user, code).accepted else "rejected"
            except WatchwordError as error:
                result = str(error)
            print(f"{time.monotonic() - began_s:.1f} {result}", flush=True)  # noqa: T201 - the test reads it
            time.sleep(PAUSE_S)


if __name__ == "__main__":
    main(*sys.argv[1:])
