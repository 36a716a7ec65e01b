"""Runs `watchword agent`, whose services then start as quickly as the tests' commands do."""

import tools.agent
from tools.main import main

if __name__ == "__main__":
    tools.agent.CHILD_MODULE = "tests.warm_child"
    main()
