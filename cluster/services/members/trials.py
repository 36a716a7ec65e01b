"""What the services refuse and show if the cluster is a trial."""

from collections.abc import Iterable, Iterator
from typing import Final

from cluster.services.errors import CallError, ErrorKind
from cluster.state.core.commands import Command
from cluster.state.core.context import Reads
from cluster.state.members.commands import AnnounceBackup, CreateJoinCode, Invite, Join, RecordBackup, RedeemJoinCode
from cluster.state.members.trials import trial_of
from cluster.state.site.commands import RecordKit
from watchword.v1 import members_pb2
from watchword.v1.problems_pb2 import SiteProblem

# These would spread a trial's data to other machines or to backups.
_REFUSED: Final = frozenset({AnnounceBackup, CreateJoinCode, Invite, Join, RecordBackup, RecordKit, RedeemJoinCode})
# How the names of the problems begin that only say what a trial leaves out on purpose.
_EXPECTED: Final = (
    *("backups_off", "no_backup", "drill_", "offsite_", "kit_"),
    *("connector_away", "mail_waits", "floating_address_", "preferred_location_"),
)


def refuse_in_trial(reads: Reads, command: Command) -> None:
    """Raises CallError."""
    if type(command) in _REFUSED and trial_of(reads) is not None:
        raise CallError(ErrorKind.TRIAL)


def trial_message(reads: Reads) -> members_pb2.Trial | None:
    trial = trial_of(reads)
    return None if trial is None else members_pb2.Trial(began_ms=trial.began_ms, networks=trial.networks)


def select_unexpected(reads: Reads, problems: Iterable[SiteProblem]) -> Iterator[SiteProblem]:
    """All problems of a live site. Of a trial, those that don't follow from its limits."""
    is_live = trial_of(reads) is None
    return (each for each in problems if is_live or not each.name.startswith(_EXPECTED))
