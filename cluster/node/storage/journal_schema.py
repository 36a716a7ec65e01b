"""Chooses the schema of a node's new journal segments."""

from typing import Final

from cluster.state.apply import State
from datastore.segment import COUNTER_SCHEMA, SCHEMA

RANDOM_NONCES_SINCE: Final = 15  # a command version


def journal_schema_for(state: State) -> int:
    """The newest schema that all releases with the cluster's command version read, since a site may go back to one."""
    return SCHEMA if state.identity.command_version >= RANDOM_NONCES_SINCE else COUNTER_SCHEMA
