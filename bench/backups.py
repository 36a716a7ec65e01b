"""The command line and the profile with which benchmarks make backups and run other commands."""

import sys
from pathlib import Path

from bench.cluster_under_test import CLIENT, ClusterUnderTest
from cluster.node.bootstrap import CA_FILE

MIB = 2**20


def watchword(*words: str | Path) -> list[str]:
    return [sys.executable, "-m", "tools.main", *map(str, words)]


def profile_file(cluster: ClusterUnderTest) -> Path:
    """Writes an operator's profile with all nodes."""
    file = cluster.directory / f"{CLIENT}.toml"
    endpoints = ", ".join(f'"{endpoint}"' for endpoint in cluster.endpoints.values())
    file.write_text(
        f'endpoints = [{endpoints}]\nca_file = "node-1/{CA_FILE}"\n'
        f'certificate_file = "{CLIENT}.pem"\nkey_file = "{CLIENT}.key"\n',
        encoding="utf-8",
    )
    return file
