"""Runs `tools.agent_child` by `tests.warm_start`, for the agent of `watchword up`. Other agents start it as usual."""

import os
import signal
import sys
from ctypes import CDLL

from tests import warm_start
from tools import agent_child

if __name__ == "__main__":
    # The copy is no child of the agent, but ends with this process.
    CDLL(None).prctl(agent_child._PR_SET_PDEATHSIG, int(signal.SIGTERM))
    # The agent has put this checkout first, which a copy has imported already.
    if inherited := os.environ.pop("PYTHONPATH").partition(os.pathsep)[2]:
        os.environ["PYTHONPATH"] = inherited
    sys.argv.insert(1, agent_child.__file__)
    warm_start.main()
