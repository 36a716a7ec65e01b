"""Runs a command against a development cluster, and reads its JSON."""

import json

from tests.support.end_to_end.running import Process


def watchword(cluster, *words):
    process = Process(*words, "--json", "--profile", str(cluster.directory / "client.toml"))
    code = process.wait()
    process.close()
    assert code == 0, process.output
    return json.JSONDecoder().raw_decode(process.output[process.output.index("{") :])[0]
