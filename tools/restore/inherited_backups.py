"""Finds the table [backups] of the node that a restored one replaces, so that backups continue."""

import os
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import msgspec
import tomli_w

from cluster.node.bootstrap import CONFIGURATION_FILE, NewNode
from cluster.node.configuration.options import SITE_BACKUPS, load_configuration
from cluster.node.errors import NodeError
from tools.restore.trails import renamed_directories
from watchword.paths import PathUnreadable, exists

_HEADING = "# `watchword restore` has copied this from the former node. [backups] in watchword.toml takes its place.\n"


def find_inherited_backups(node: NewNode, directory: Path, source: Path | None, cluster_ca: bytes) -> str:
    """The text of the fallback file, or an empty string.

    Only a node of this cluster with the same name and address counts, so that a practice copy doesn't write to the
    site's folder. What an agent has written is left to the agent.
    """
    for former_directory in _list_former_directories(directory, source):
        try:
            former = load_configuration(former_directory / CONFIGURATION_FILE)
            is_of_cluster = cluster_ca.strip() in former.ca_file.read_bytes()
        except NodeError, OSError:
            continue
        if not is_of_cluster or (former.options.name, former.client) != (node.name, node.client):
            continue
        if former.backups is None or exists(former_directory / SITE_BACKUPS):
            return ""
        table = msgspec.to_builtins(former.options.backups) | {"directory": os.path.realpath(former.backups)}
        return _HEADING + tomli_w.dumps({"backups": table})
    return ""


def _list_former_directories(directory: Path, source: Path | None) -> Iterator[Path]:
    if source is not None:
        yield source
        yield source.parent  # the source may be a node's data file
    with suppress(PathUnreadable):  # the search for later data reports it, and the report says where backups go
        yield from renamed_directories(directory)
