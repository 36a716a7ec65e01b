"""The checks of a restore, before it writes anything. `check_restore` lists them.

Two kinds of checks are elsewhere: `source.py` checks the files that are read, and `cluster.state.restored_state`
compares this machine's clock with the last entry.
"""

from pathlib import Path

from cluster.node.certificates.checks import check_authority, check_issuer_is_valid
from cluster.node.container import how_to_end_rehearsal
from cluster.node.errors import ConfigurationError, DataRefusedError, DirectoryError
from cluster.node.restore.plan import RestorePlan
from cluster.node.restore.state_copy import RecoveredState
from cluster.state.apply import State
from cluster.state.clients import reads as client_reads
from cluster.state.clients.reads import operators
from cluster.state.members.trials import trial_of
from datastore.files import Files
from watchword.paths import is_dir


def check_restore(recovered: RecoveredState, plan: RestorePlan, now_ms: int) -> None:
    """Raises NodeError if the planned node can't be created from the recovered state."""
    check_not_trial(recovered.state)
    _check_operator(recovered.state, plan.operator)
    _check_issuing_key(recovered.state, now_ms)


def check_directory_is_free(files: Files, directory: Path) -> None:
    """Raises DirectoryError if no node can be created in this directory.

    `watchword restore` also calls this function before it reads the source, which can take minutes.
    """
    if files.exists(str(directory)):
        if directory.is_symlink() or not is_dir(directory):
            raise DirectoryError(f"{directory}: is not a directory; specify another one with --dir NODE_DIR")
        if files.list(str(directory)):
            raise DirectoryError(
                f"{directory}: is not empty, and restore never overwrites files; specify a new directory with --dir"
                " NODE_DIR, or move the files elsewhere"
            )
    if not is_dir(directory.parent):
        raise DirectoryError(f"{directory.parent}: is not a directory; create it first: mkdir {directory.parent}")


def check_not_trial(state: State) -> None:
    """Raises DataRefusedError for a rehearsal's data, which lacks the live site's later changes, and has tests."""
    if trial_of(state) is not None:
        raise DataRefusedError(
            f"this is the data of a rehearsal, which can't become the live site; {how_to_end_rehearsal()}, and"
            " restore from the live site's backups"
        )


def _check_operator(state: State, name: str | None) -> None:
    """Raises ConfigurationError if there is no operator with this name. None: no operator gets a certificate."""
    if name is not None and name not in operators(state):
        raise ConfigurationError(
            f"--operator {name}: is not an operator of the restored cluster; the operators are:"
            f" {', '.join(operators(state))}"
        )


def _check_issuing_key(state: State, now_ms: int) -> None:
    """Raises CertificateError if the key is forged, or if its certificate is not valid now."""
    issuing = client_reads.issuing_key(state)
    check_authority(issuing.certificate, issuing.private_key, issuing.root_certificate)
    check_issuer_is_valid(issuing.certificate, now_ms)
