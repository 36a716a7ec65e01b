"""Chooses the schema of a node's new journal segments."""

from cluster.state.apply import State
from cluster.state.core import features
from datastore.segment import COUNTER_SCHEMA, SCHEMA


def journal_schema_for(state: State) -> int:
    """The newest schema that all releases with the cluster's command version read, since a site may go back to one."""
    return SCHEMA if state.identity.command_version >= features.RANDOM_NONCES else COUNTER_SCHEMA
