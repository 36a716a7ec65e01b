"""An agent's child on an overloaded machine: it gets nowhere while the file `slow-MODE` exists in $SLOW_FOLDER."""

import os
import sys
import time
from pathlib import Path

from tools.agent_child import main

if __name__ == "__main__":
    while Path(os.environ["SLOW_FOLDER"], f"slow-{sys.argv[1]}").exists() and os.getppid() != 1:
        time.sleep(0.1)
    main()
