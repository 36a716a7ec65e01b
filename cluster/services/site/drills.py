"""Turns the report of a drill into the command that records it."""

from typing import Final

from cluster.services.core import fields
from cluster.state.site.commands import (
    DRILL_TEXT_BYTES_MAX,
    DrillEvidence,
    RecordDrill,
    RecordDrillEvidence,
    RecordOffsiteDrill,
)
from watchword.v1 import site_pb2 as messages

_WORD_BYTES_MAX: Final = 32
_URL_BYTES_MAX: Final = 768
_NUMBER_MAX: Final = 1 << 53
_TIME_MS_MAX: Final = 1 << 45


def command_for(request: messages.RecordDrillRequest) -> RecordDrill:
    """Raises CallError (INVALID_ARGUMENT)."""
    drill = request.drill
    step = fields.shown_text("drill.failed_step", drill.failed_step, _WORD_BYTES_MAX)
    took_ms = fields.check_range("drill.recovery_ms", drill.recovery_ms, 0, _NUMBER_MAX)
    url = fields.shown_text("drill.offsite_url", drill.offsite_url, _URL_BYTES_MAX)
    if request.only_evidence or drill.HasField("evidence"):
        return RecordDrillEvidence(step, took_ms, url, _check_evidence(drill.evidence), request.only_evidence)
    return RecordOffsiteDrill(step, took_ms, url) if url else RecordDrill(step, took_ms)


def _check_evidence(given: messages.DrillEvidence) -> DrillEvidence:
    def text(name: str, bytes_max: int) -> str:
        return fields.shown_text(f"drill.evidence.{name}", getattr(given, name), bytes_max)

    def number(name: str, most: int = _NUMBER_MAX) -> int:
        return fields.check_range(f"drill.evidence.{name}", getattr(given, name), 0, most)

    return DrillEvidence(
        source=text("source", _WORD_BYTES_MAX),
        cluster_id=text("cluster_id", _WORD_BYTES_MAX),
        incarnation=number("incarnation"),
        backup=text("backup", DRILL_TEXT_BYTES_MAX),
        index=number("index"),
        users=number("users"),
        tokens=number("tokens"),
        applications=number("applications"),
        recovery_point_ms=number("recovery_point_ms", _TIME_MS_MAX),
        problem=text("problem", DRILL_TEXT_BYTES_MAX),
    )
