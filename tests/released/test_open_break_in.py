"""A break-in that release 0.7.0 has recorded can be finished."""

import os
import re
from functools import partial

import pytest

from cluster.state.core.commands import VERSION
from tests.released.releases import HERE, PIN
from tests.support.end_to_end.running import COMMAND, code, wait_for

# On a busy machine, repeated elections would interrupt the long commands.
PATIENT = "\n[raft]\nelection_timeout_min_ms = 4000\nelection_timeout_max_ms = 8000\n"


@pytest.mark.long
@pytest.mark.timeout(1500)
@pytest.mark.parametrize(("version", "archive"), [("0.7.0", "cluster-break-in")])
def test_each_next_command_leads_to_the_end(stored, tmp_path):
    stored.answer = partial(stored.answer, program=[*COMMAND, str(HERE / "patient.py")])
    stored.answer("key", "new", key := str(tmp_path / "next.key"))
    for number in (1, 2, 3):
        config = stored.directory / f"cluster/node-{number}/watchword.toml"
        config.write_text(re.sub(r"(?m)^kek = ", f'next_kek = "file:{key}"\nkek = ', config.read_text()) + PATIENT)
        stored.serve(number)
    stored.until_serving()
    wait_for(lambda: stored.answer("status")["command_version"] == VERSION, "the cluster's version to rise")
    assert stored.answer("break-in", "status")["recorded_ms"] == stored.stored("break-in")["recorded_ms"]
    assert stored.verify("anna", PIN + code(4)) == "ACCEPT"

    for each in stored.answer("machine", "list")["machines"]:  # the demo's agent doesn't run here
        stored.answer("machine", "remove", each["name"], "--yes")
    wait_for(lambda: stored.run("key", "rotate", "--kek", key)[0] == 0, "the upgrade's own rotation to end")
    stored.run("authority", "replace", "--yes")
    asked = filter(None, (each["fingerprint"] for each in stored.answer("authority", "status")["holders"]))
    stored.answer("authority", "replace", "--yes", *(f"--confirm={each}" for each in asked))
    followed = []
    while line := stored.answer("break-in", "status")["next"]:
        assert followed.count(line) < 2, line
        followed.append(line)
        words = line.removesuffix(" --file PATH").split()[1:]
        if "secret set" in line:
            (tmp_path / "value").write_text(os.urandom(16).hex())
            words += ("--file", str(tmp_path / "value"))
        elif "break-in replace" in line:  # nor does its email connector, so no link would be sent
            stored.answer("settings", "set", "self_enrolment", "off")
            words += ("--also=staff", "--also=unreachable")
        stored.answer(*words, *["--yes"] * ("break-in" in line))
    wait_for(lambda: "break_in" not in {each["id"] for each in stored.answer("status")["problems"]}, "its end")
    assert stored.verify("anna", PIN + code(5)) == "REJECT"
