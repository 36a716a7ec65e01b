"""Decides for which recipients a node may seal its files. It is pure.

A node's configuration may still name a thief's recipient after a stolen disk, for example because its agent is down.
So from that recovery on, the site file must name a recipient too.
"""

from collections.abc import Sequence
from contextlib import suppress
from functools import lru_cache

from cluster.services import limits
from cluster.services.site.file_facts import tables_in, texts_of
from cluster.services.site.stored_file import is_readable
from cluster.state.apply import State
from cluster.state.break_in import new_keys
from cluster.state.break_in.records import BREAK_IN
from cluster.state.core.store import SINGLE
from cluster.state.site.writing import latest_file
from datastore.errors import UnusableKey
from datastore.recipients import parse_recipient


def permitted_recipients(state: State, configured: Sequence[str]) -> Sequence[str]:
    """Those of the configured recipients that may read this state, and the entries that have led to it."""
    if new_keys.forbids_recipients(state):
        return ()
    break_in = state.read(BREAK_IN, SINGLE)
    if break_in is None or not break_in.limits_recipients:
        return configured
    named = recipients_in(latest_file(state))
    return [each for each in configured if each in named]


def describe_ignored(state: State, configured: Sequence[str]) -> str | None:
    """The text of the problem `recipients_ignored`, or None."""
    if new_keys.forbids_recipients(state) or len(permitted_recipients(state, configured)) == len(configured):
        return None
    return (
        "this node's configuration has a backup recipient that the site file lacks, and it is ignored since the"
        " break-in: remove it there, or add it with `watchword site edit` if no thief has its key"
    )


@lru_cache(maxsize=1)
def recipients_in(file: bytes) -> Sequence[str]:
    """The site's recipients. If they are invalid, no machine has taken the file, and backups go on without them.

    An earlier revision never takes the place of an unreadable file here, since it may name a thief's recipient.
    """
    if not is_readable(file):
        return []
    table = tables_in(file).get("backups")
    named = texts_of(table, "recipients") if isinstance(table, dict) else ()
    with suppress(UnusableKey):
        return [each for each in named[: limits.BACKUP_RECIPIENTS_MAX] if parse_recipient("the recipient", each)]
    return []
