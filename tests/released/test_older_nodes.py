"""Today's Python client, with its own transport, signs users in at the nodes of the last two releases."""

import os
import subprocess
import sys

import pytest

from tests.released.releases import COMMAND_VERSIONS, PIN, old_program
from tests.support.end_to_end.running import code
from tests.support.long import long_except

LAST_TWO = [*COMMAND_VERSIONS][-2:]
PROGRAM = """
import sys
from watchword import BlockingClient, load_profile

with BlockingClient(load_profile(sys.argv[1]), timeout_s=30) as client, client.stream() as verifier:
    print(client.verify("dora", sys.argv[2]).decision, verifier.verify("dora", sys.argv[3]).decision)
    print(client.verify("dora", sys.argv[3]).decision, client.has_quorum())

    async def read_backup():
        return [response async for response in client.client.create_backup()]

    print(client.run(read_backup())[-1].HasField("end"), "h2" in sys.modules)
"""


@pytest.mark.parametrize("version", long_except(LAST_TWO, LAST_TWO[-1]))
def test_a_program_signs_in_at_older_nodes(stored, version, tmp_path):
    program = old_program(version, tmp_path / "program")
    for number in (1, 2, 3):
        stored.serve(number, program)
    stored.until_serving()
    command = [sys.executable, "-c", PROGRAM, stored.directory / "cluster", PIN + code(1), PIN + code(2)]
    said = subprocess.check_output(command, env={**os.environ, **stored.environment}, text=True)
    assert said.split() == ["ACCEPT", "ACCEPT", "REJECT", "True", "True", "True"]
