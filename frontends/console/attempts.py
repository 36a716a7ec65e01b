"""Describes how a successful sign-in was made, for the user's page."""

from collections.abc import Mapping
from typing import Final

from cluster.state.challenges.jobs import BACKUP_MARK
from cluster.state.core import results
from cluster.state.rules.requirements import ALLOWED, SKIPPED
from cluster.state.users.fraud_reports import REPORTED
from frontends.console.devices import Device
from frontends.web.languages import said, translated
from watchword.v1.administration_pb2 import Attempt

# By the values that replace a token ID.
WITHOUT_DEVICE: Final = {
    results.PHONE_CALL: said("Phone call"),
    results.TEXT_MESSAGE: said("Text message"),
    results.RECOVERY_CODE: said("Recovery code"),
    results.BYPASS: said("Bypass"),
    results.LINK: said("Setup link"),
    results.REMEMBERED_BROWSER: said("Remembered browser"),
    **dict.fromkeys((SKIPPED, ALLOWED), said("No second factor required")),
}


def described(attempt: Attempt, devices: Mapping[str, Device]) -> str:
    device = devices.get(attempt.token_id)
    method = device.name if device else translated(WITHOUT_DEVICE.get(attempt.token_id, ""))
    return " · ".join(filter(None, (method, _note(attempt))))


def _note(attempt: Attempt) -> str:
    """Reword the stored note. That of a bypass is the reason that was typed, and stays as it is."""
    if attempt.note == REPORTED:
        return translated(said("reported as fraud by the user"))
    if attempt.token_id in {results.PHONE_CALL, results.TEXT_MESSAGE}:
        return translated(said("Backup phone")) if BACKUP_MARK in attempt.note else ""
    if attempt.note and attempt.token_id in {results.REMEMBERED_BROWSER, SKIPPED, ALLOWED}:
        return translated(said("rule “%(rule)s”")) % {"rule": attempt.note.rpartition(" (")[0]}
    return attempt.note
