"""Whether this process belongs to a trial. `agent.trial.confinement` decides that, before the program starts.

The confinement blocks connections without any help. Only two kinds of code need to ask: code that could change
something at a server that checks passwords, and code that tells users about the trial.
"""

import threading
from typing import Final

_MARK: Final = threading.Event()


def mark_as_trial() -> None:
    _MARK.set()


def is_trial() -> bool:
    return _MARK.is_set()
