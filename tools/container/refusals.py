"""Decides which ends of its node a container waits out, and says what to do about each. It changes no file."""

from typing import Final

import msgspec

from agent.machine.container import Layout
from cluster.node.container import LAST_ERROR, how_to_end_rehearsal
from cluster.node.errors import EXIT_DATA_REFUSED, CertificateError
from datastore.errors import WrongKey
from tools.output import reason_of_kind
from watchword.paths import exists

_WRONG_KEY: Final = reason_of_kind(WrongKey)
_CERTIFICATE: Final = reason_of_kind(CertificateError)


class LastError(msgspec.Struct, frozen=True):
    """Why the node has ended. `error` is the reason code, and `message` says what is wrong."""

    error: str = ""
    message: str = "the log has the cause"

    @property
    def may_pass(self) -> bool:
        """Whether a later start may succeed with the same secret: a corrected clock makes a certificate valid."""
        return self.error == _CERTIFICATE


def read_last_error(layout: Layout) -> LastError:
    try:
        return msgspec.json.decode((layout.control / LAST_ERROR).read_bytes(), type=LastError)
    except OSError, msgspec.DecodeError:
        return LastError()


def needs_repair(exit_code: int, error: LastError) -> bool:
    """Whether the node has refused its files. After other failures, the platform's restart is the best remedy."""
    return exit_code == EXIT_DATA_REFUSED or error.error == _CERTIFICATE


def describe_refusal(layout: Layout, error: LastError, *, is_rehearsal: bool) -> str:
    """Return the reason for the log and for /readyz, with the remedy that loses the least first."""
    if error.error == _WRONG_KEY:
        problem = f"the node refuses its key: {error.message}"
        advice = (
            f"put the former key back into the secret{_find_former_key(layout, error)}, and the node starts by itself"
        )
        last_resort = (
            "only to restore the site under the new key, run `watchword leave --force` in all containers, and then"
            " `watchword restore` in the first one"
        )
    else:
        problem = f"the node refuses its data: {error.message}"
        advice = f"`watchword diagnose --config {layout.config}` lists the repairs; restart the container after one"
        last_resort = (
            "to give this data up, run `watchword leave --force` here, and then restart the container to join the"
            " other nodes, or run `watchword restore` if none is left"
        )
    if is_rehearsal:
        last_resort = f"otherwise, {how_to_end_rehearsal()}"
    return f"{problem}; {advice}; {last_resort}"


def _find_former_key(layout: Layout, error: LastError) -> str:
    """Return a remark that names the container's copy of the key that the node asks for, or ""."""
    for word in error.message.replace(",", " ").split():
        if word.isalnum() and exists(layout.former_kek(word)):
            return f" (this container still has it in {layout.former_kek(word)})"
    return ""


def describe_unusable_secret(problem: str, *, demands_next_kek: bool) -> str:
    """Return the reason for the log and for /readyz."""
    advice = "put its former contents back or correct it, and the container continues by itself"
    if demands_next_kek:
        advice += "; if no key rotation is in progress, unset WATCHWORD_NEXT_KEK_FILE (in the chart, nextKey=false)"
    return f"the secret can't be used: {problem}; {advice}"
