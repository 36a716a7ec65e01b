"""The summary of recovery, as `watchword status` prints it."""

from collections.abc import Iterator
from dataclasses import asdict
from typing import Any, Final

from cluster.services.problems.site import DRILL_LACKS_MEMORY
from tools.times import duration, moment
from watchword.health import Period, Recovery
from watchword.v1.site_pb2 import Drill

GAPS_SHOWN: Final = 1  # in the summary, which has to fit 24 lines


def build_recovery_document(recovery: Recovery) -> dict[str, Any]:
    return {
        "at_risk_ms": recovery.at_risk_ms,
        "period": recovery.period and asdict(recovery.period),
        "last_backup_ms": recovery.last_backup_ms,
        "last_drill": _drill_document(recovery.last_drill),
        "last_offsite_drill": _drill_document(recovery.last_offsite_drill),
    }


def _drill_document(drill: Drill | None) -> dict[str, Any] | None:
    return None if drill is None else {"at_ms": drill.at_ms, "failed_step": drill.failed_step or None}


def lines_of(recovery: Recovery, now_ms: int, *, is_brief: bool) -> Iterator[str]:
    if recovery.has_folder:
        point = duration(recovery.at_risk_ms) or "no copy is known to survive"
        yield f"recovery point if the machines are lost: {point}"
        yield from _period_lines(recovery.period, is_brief=is_brief)
    if recovery.has_folder or recovery.last_backup_ms or recovery.last_drill:
        yield f"last backup: {_ago(recovery.last_backup_ms, now_ms)}; last drill: {_drill(recovery.last_drill, now_ms)}"
    if recovery.last_offsite_drill is not None:
        yield f"last off-site drill: {_drill(recovery.last_offsite_drill, now_ms)}"


def _period_lines(period: Period | None, *, is_brief: bool) -> Iterator[str]:
    if period is None:
        yield "restorable period: none is known"
        return
    yield f"restorable period: {_format_period(period.from_ms, period.until_ms)}"
    if is_brief and len(period.gaps) > GAPS_SHOWN:
        yield f"  except for {len(period.gaps)} gaps, which --verbose shows"
    else:
        yield from (f"  except between {moment(first)} and {moment(last + 999)}" for first, last in period.gaps)
    if period.earlier_kit_before_ms:
        yield f"  times before {moment(period.earlier_kit_before_ms + 999)} need an earlier recovery kit or key"


def _format_period(from_ms: int, until_ms: int) -> str:
    """Both ends are rounded inward, so that --at takes them as they are printed."""
    return f"{moment(from_ms + 999)} to {moment(max(until_ms, from_ms + 999))}"


def _ago(at_ms: int | None, now_ms: int) -> str:
    return "none is known" if at_ms is None else f"{duration(max(0, now_ms - at_ms))} ago"


def _drill(drill: Drill | None, now_ms: int) -> str:
    if drill is None:
        return _ago(None, now_ms)
    result = {"": "passed", DRILL_LACKS_MEMORY: "not started"}.get(drill.failed_step, "FAILED")
    return f"{result} {_ago(drill.at_ms, now_ms)}"
