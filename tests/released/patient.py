"""Runs `watchword`, but gives one node the whole time of a call.

On a busy machine, a PIN's hashes can take longer than the usual attempt, and each further attempt would begin anew.
"""

from functools import partial

from tools.main import main
from watchword import client

if __name__ == "__main__":
    client.FailoverPolicy = partial(client.FailoverPolicy, attempt_s_max=client.TIMEOUT_S_MAX)
    main()
