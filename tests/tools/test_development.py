"""Stopping `watchword up`; tests/end_to_end runs whole clusters."""

import subprocess
import sys

# In a process of its own, which could hang.
SIGNALLED_AT_EVERY_LINE = """
import signal, sys
from demo.up import StopRequest

def signalled(frame, *_):
    if frame.f_code is StopRequest.on_signal.__code__:
        return None  # each run of the handler would cause the next
    signal.raise_signal(signal.SIGTERM)
    return signalled

stop = StopRequest()
signal.signal(signal.SIGTERM, stop.on_signal)
sys.settrace(signalled)
made = stop.wait(0.001)
sys.settrace(None)
print(made)
"""


def test_a_signal_is_noticed_at_any_moment() -> None:
    done = subprocess.run(
        [sys.executable, "-c", SIGNALLED_AT_EVERY_LINE], capture_output=True, text=True, check=False, timeout=30
    )
    assert (done.stdout, done.stderr) == ("True\n", "")
