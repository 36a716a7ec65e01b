"""Describes how a successful sign-in was made, for the user's page."""

from collections.abc import Mapping
from typing import Final

from frontends.console.devices import Device
from frontends.web.languages import said, translated
from watchword.v1.administration_pb2 import Attempt

# These are stored in notes, so the cluster never rewords them.
BACKUP_MARK: Final = "backup phone: "
REPORTED: Final = "the user says: it was not me"
BY_SESSION: Final = "single sign-on"
# By the values that replace a token ID.
WITHOUT_DEVICE: Final = {
    "phone-call": said("Phone call"),
    "text-message": said("Text message"),
    "recovery-code": said("Recovery code"),
    "bypass": said("Bypass"),
    "link": said("Setup link"),
    "remembered-browser": said("Remembered browser"),
    **dict.fromkeys(("rule-skip", "rule-unenrolled"), said("No second factor required")),
}


def describe_attempt(attempt: Attempt, devices: Mapping[str, Device]) -> str:
    device = devices.get(attempt.token_id)
    method = device.name if device else translated(WITHOUT_DEVICE.get(attempt.token_id, ""))
    return " · ".join(filter(None, (method, _note(attempt))))


def _note(attempt: Attempt) -> str:
    """Reword the stored note. That of a bypass is the reason that was typed, and stays as it is."""
    if attempt.note == REPORTED:
        return translated(said("reported as fraud by the user"))
    if attempt.note == BY_SESSION:
        return translated(said("Single sign-on"))
    if attempt.token_id in {"phone-call", "text-message"}:
        return translated(said("Backup phone")) if BACKUP_MARK in attempt.note else ""
    if attempt.note and attempt.token_id in {"remembered-browser", "rule-skip", "rule-unenrolled"}:
        return translated(said("rule “%(rule)s”")) % {"rule": attempt.note.rpartition(" (")[0]}
    return attempt.note
