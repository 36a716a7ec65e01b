"""The page Backups, which says whether the site could be recovered, and to when.

The console has no key and no access to the backup folder. So it shows commands, and only asks the nodes for a backup.
"""

import asyncio
import shlex
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from cluster.state.site.records import BACKUP_REQUEST_PAUSE_MS
from frontends.console import timeline
from frontends.console.change_labels import author
from frontends.console.charts import PERIODS
from frontends.console.clock import Clock
from frontends.console.health import health_for, shown_problems
from frontends.console.pages import Console, Staff, number_in, requires_session
from frontends.console.trail_search import LAST_MS, gap_text
from frontends.web.forms import form_of
from frontends.web.languages import said
from frontends.web.site import trusted_address_of
from watchword.health import Period, Recovery
from watchword.machines import offsite_url
from watchword.v1.console_pb2 import ListChangesRequest, ListChangesResponse
from watchword.v1.events_pb2 import AuditEvent

BACKUPS: Final = "/console/backups"
DRILLS_MAX: Final = 100  # a month of nights on three machines
REQUEST_SHOWN_MS: Final = 3_600_000
KIT_FILE: Final = "watchword-recovery-kit.txt"


class DrillRow(NamedTuple):
    """Of the drills before release 0.11.0, only the latest have a known duration, and none has the other values."""

    at_ms: int
    failed_step: str
    by: str = ""
    recovery_ms: int = 0
    is_offsite: bool = False
    users: str = ""
    problem: str = ""


@dataclass(frozen=True, slots=True)
class BackupPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return self.console.route(BACKUPS, self.console_backups, self.console_backup_requested)

    @requires_session
    async def console_backups(self, request: Request, staff: Staff) -> Response:
        site = await staff.client.list_machines()
        clock = staff.clock
        health, trail = await asyncio.gather(health_for(staff, site), _drill_events(staff))
        recovery = health.recovery
        kit = site.kit if site.HasField("kit") else None
        period = recovery.period
        requested_ms = recovery.requested_ms or 0
        folder = period.directory if period else "FOLDER"
        allowed = ("--allow", address) if (address := trusted_address_of(request)) else ()
        drills = drills_of(recovery, trail.changes)
        return self.console.page(
            "backups",
            staff,
            health=health,
            recovery=recovery,
            problems=shown_problems(health.recovery_problems, staff, with_consequences=True),
            outages=shown_problems((each for each in health.problems if each.outage), staff),
            problem_names={each.name for each in health.recovery_problems},
            kit=kit,
            offsite=site.offsite if site.HasField("offsite") else None,
            offsite_url=offsite_url(site),
            drills=drills,
            drills_since_ms=trail.coverage.searched_since_ms if staff.reads_all else clock.now_ms,
            drill_gaps=[gap_text(each, clock) for each in trail.coverage.gaps],
            next_request_ms=requested_ms + BACKUP_REQUEST_PAUSE_MS,
            shows_request=recovery.is_request_open or (period and clock.now_ms < requested_ms + REQUEST_SHOWN_MS),
            rehearsal=shlex.join(("watchword", "restore", "--kit", KIT_FILE, folder, "--trial", *allowed)),
            kit_file=KIT_FILE,
            **(_timeline_values(period, request.query_params, clock, has_kit=kit is not None) if period else {}),
        )

    @requires_session
    async def console_backup_requested(self, request: Request, staff: Staff) -> Response:
        await staff.client.request_backup(request_id=self.console.request_id(await form_of(request), "backup"))
        return self.console.go(BACKUPS, staff.visit.but(next=""))


async def _drill_events(staff: Staff) -> ListChangesResponse:
    """A helpdesk may not read the audit trail, and sees only the latest drills."""
    if not staff.reads_all:
        return ListChangesResponse()
    return await staff.client.list_changes(ListChangesRequest(kinds=["drill_finished"], page_size=DRILLS_MAX))


def drills_of(recovery: Recovery, events: Sequence[AuditEvent]) -> list[DrillRow]:
    """The drills in the audit trail and in the summary, newest first."""
    rows = [*map(_make_drill_row, events)]
    for last in filter(None, (recovery.last_drill, recovery.last_offsite_drill)):
        key = (last.at_ms, last.failed_step)
        row = next((each for each in rows if each[:2] == key), DrillRow(*key))
        rows = [each for each in rows if each is not row]
        rows.append(row._replace(recovery_ms=last.recovery_ms, is_offsite=bool(last.offsite_url)))
    return sorted(rows, reverse=True)


def _make_drill_row(event: AuditEvent) -> DrillRow:
    values = {change.field: change.new[0] for change in event.changes if change.new}
    return DrillRow(
        event.at_ms,
        "" if event.subject == "ok" else event.subject,
        author(event)[0],
        number_in(values, "recovery_ms"),
        "offsite_url" in values,
        values.get("users", ""),
        values.get("problem", ""),
    )


def _timeline_values(period: Period, query: Mapping[str, str], clock: Clock, *, has_kit: bool) -> dict[str, Any]:
    """The values for the timeline, and for the form that picks a time."""
    days = asked if (asked := number_in(query, "days")) in PERIODS else 0
    picked_ms = _picked_ms(query, clock)
    at = ("--at", f"{datetime.fromtimestamp(picked_ms // 1000, UTC):%Y-%m-%dT%H:%M:%SZ}") if picked_ms else ()
    keys = ("--kit", KIT_FILE) if has_kit else ()
    return {
        "days": days,
        "periods": {**PERIODS, 0: said("All")},
        "axis": timeline.Axis.from_period(period, days, clock.now_ms),
        "stretches": timeline.stretches_of(period),
        "picked_ms": picked_ms,
        "is_invalid": not picked_ms and bool(query.get("at") or query.get("at_ms")),
        "nearest_ms": timeline.nearest_ms(period, picked_ms) if picked_ms else 0,
        "dry_run": shlex.join(("watchword", "restore", *keys, period.directory, *at, "--dry-run")),
    }


def _picked_ms(query: Mapping[str, str], clock: Clock) -> int:
    """The whole second from the form, in the reader's time zone, or from a link. Returns 0 if there is none."""
    at_ms = number_in(query, "at_ms")
    with suppress(ValueError, OverflowError):
        typed = datetime.fromisoformat(query.get("at", ""))
        at_ms = int(typed.replace(tzinfo=typed.tzinfo or clock.zone).timestamp()) * 1000
    return at_ms - at_ms % 1000 if 0 < at_ms < LAST_MS else 0
