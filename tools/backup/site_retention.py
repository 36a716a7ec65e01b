"""Decides how much `watchword backup prune` keeps: what the site keeps, unless the operator confirms less."""

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import asdict, astuple

from datastore.backups.retention import KeepNumbers
from tools.backup.default_folder import read_backups_table, statuses_of
from tools.backup.listing import ListedBackup
from tools.prompt import ask_to_confirm, is_interactive
from tools.session import Session
from watchword.errors import FailedPrecondition, WatchwordError


def choose_retention(
    session: Session, listed: Sequence[ListedBackup], given: KeepNumbers | None, *, is_confirmed: bool
) -> KeepNumbers | None:
    """Return the numbers to prune by; None if the operator has declined.

    Raises FailedPrecondition if the site's retention is needed and not known, or if nobody can confirm keeping less.
    """
    if given is not None and is_confirmed:
        return given
    kept_by_site, is_known = _find_site_retention(session, listed)
    if not is_known:
        raise FailedPrecondition(
            "the site's retention is not known, since no node tells it and these backups don't record it",
            reason="RETENTION_UNKNOWN",
            advice="name the site's profile with --profile, or add the --keep options and --yes",
        )
    if given is None or kept_by_site is None:
        return given or kept_by_site or KeepNumbers()
    if _combine((given, kept_by_site)) == given:
        return given
    what = f"this keeps less than the site does ({describe_retention(kept_by_site)})"
    if not is_interactive():
        raise FailedPrecondition(what, reason="KEEPS_LESS", advice="leave out the --keep options, or add --yes")
    return given if ask_to_confirm(f"{what.capitalize()}. Delete the other backups?", yes=False) else None


def describe_retention(keep: KeepNumbers) -> str:
    return ", ".join(f"{number} {period}" for period, number in asdict(keep).items())


def _find_site_retention(session: Session, listed: Sequence[ListedBackup]) -> tuple[KeepNumbers | None, bool]:
    """Return the most that any of these clusters keeps, or None without schedules, and whether that is certain."""
    running: dict[str, list[KeepNumbers]] = {}
    if listed:
        with suppress(WatchwordError):
            running = asyncio.run(_ask_cluster(session))
    found = list[KeepNumbers]()
    for cluster_id in {backup.identity.cluster_id for backup in listed}:
        records = [each.record for each in listed if each.identity.cluster_id == cluster_id and each.record]
        recorded = [KeepNumbers(*record.keep) for record in records if record.keep]  # the newest first
        of_cluster = running.get(cluster_id) or recorded[:1]
        if not of_cluster and cluster_id not in running and any(record.scheduled for record in records):
            return None, False
        found += of_cluster
    return (_combine(found) if found else None), True


async def _ask_cluster(session: Session) -> dict[str, list[KeepNumbers]]:
    """The retention of each node with a schedule, by the cluster's ID."""
    async with session.client() as client:
        statuses = await statuses_of(client)
        archives = [status.node.archive for status in statuses if status.node.HasField("archive")]
        told = (archive.retention for archive in archives)
        found = [KeepNumbers(each.hourly, each.daily, each.weekly, each.monthly) for each in told]
        if not found and (table := await read_backups_table(client)):
            numbers = (table.get(f"keep_{period}", default) for period, default in asdict(KeepNumbers()).items())
            found = [KeepNumbers(*(number if isinstance(number, int) else 0 for number in numbers))]
    return {statuses[0].cluster_id: found}


def _combine(retentions: Iterable[KeepNumbers]) -> KeepNumbers:
    return KeepNumbers(*map(max, zip(*map(astuple, retentions), strict=True)))
