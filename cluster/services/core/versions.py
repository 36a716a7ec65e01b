"""Refuses operations that a node is too old for, with an error that names the node and its release."""

from collections.abc import Collection
from typing import Final

from cluster.services.core.node_interfaces import SESSION_KEY
from cluster.services.errors import CallError, ErrorKind
from cluster.services.roles import FOR_ANY_CERTIFICATE
from cluster.state.apply import State
from cluster.state.core.commands import VERSION, VERSION_SERVED_MIN
from cluster.state.members import reads as member_reads
from cluster.state.members.versions import is_served
from watchword.api_keys import KEY_METADATA

# What an operator needs to see why a cluster's version is too old, to take a backup, and to let the version rise.
_AT_ANY_VERSION: Final = FOR_ANY_CERTIFICATE | {
    "/watchword.v1.Administration/GetSettings",
    "/watchword.v1.Administration/SetSettings",
    "/watchword.v1.Backup/Confirm",
    "/watchword.v1.Backup/Create",
    "/watchword.v1.Cluster/AddNodeOperator",
    "/watchword.v1.Cluster/GetKeys",
    "/watchword.v1.Cluster/GetStatus",
    "/watchword.v1.Cluster/RemoveMember",
    "/watchword.v1.Events/Read",
    "/watchword.v1.Site/ListMachines",
    "/watchword.v1.Site/ListProblems",
}


def refuse_unserved(state: State, method: str, metadata: Collection[str]) -> None:
    """Raises CallError (UNAVAILABLE) for all other calls while the cluster's version is below the previous release's.

    A call for a staff member or an API key is always refused then, since old nodes may not know such callers.
    """
    if is_served(state):
        return
    if method not in _AT_ANY_VERSION or SESSION_KEY in metadata or KEY_METADATA in metadata:
        raise CallError(ErrorKind.VERSION_TOO_OLD, advice=_advise_rise(state))


def explain_unserved_version(state: State) -> str | None:
    """Why the cluster's version keeps this node from serving, and the remedy. None if it doesn't."""
    if is_served(state):
        return None
    version = state.identity.command_version
    cause = f"the cluster has command version {version}, and this release signs users in only from {VERSION_SERVED_MIN}"
    return f"{cause}: {_advise_rise(state)}"


def _advise_rise(state: State) -> str:
    steps = []
    if old_members := _list_members_below(state, VERSION):
        steps.append(f"upgrade and start {', '.join(old_members)}; remove a lost node with `watchword node remove`")
    if state.settings.version_rise_held:
        steps.append("run `watchword settings set version_rise_held off`")
    return "; then ".join(steps) or "wait a few seconds for the version to rise"


def _list_members_below(state: State, needed: int) -> list[str]:
    """The name and the release of each member that can't apply commands of this version."""
    reports = member_reads.member_reports(state)
    old_members = []
    for member_id, member in member_reads.members(state).items():
        report = reports.get(member_id)
        if not member.leaving and (report is None or report.command_version < needed):
            version = (
                f"release {report.release}, commands up to {report.command_version}" if report else "version unknown"
            )
            old_members.append(f"{member.name} ({version})")
    return old_members


def refuse_newer(state: State, needed: int) -> None:
    """Raises CallError (FAILED_PRECONDITION) if a command of version `needed` may not be proposed yet."""
    if state.identity.command_version < needed:
        raise _explain_missing_version(state, needed)


def _explain_missing_version(state: State, needed: int) -> CallError:
    if old_members := _list_members_below(state, needed):
        what = f"this needs command version {needed}, and {', '.join(old_members)} cannot apply it"
        advice = "upgrade that node, then try again"
    elif state.settings.version_rise_held:
        what = f"this needs command version {needed}, and the cluster is held at {state.identity.command_version}"
        advice = "allow the upgrade with `watchword settings set version_rise_held off`"
    else:
        what = f"the cluster is about to upgrade to command version {needed}"
        advice = "try again in a few seconds"
    return CallError(ErrorKind.CLUSTER_VERSION, what, advice=advice)


def refuse_older(state: State, name: str, command_version: int, release: str) -> None:
    """Raises CallError if a joining node cannot apply all commands that this cluster may propose.

    `release` is shown if it is short and printable: the joining node sent it.
    """
    current = state.identity.command_version
    if command_version < current:
        is_shown = release.isascii() and release.isprintable() and 0 < len(release) <= 64
        node = f"{name} (release {release})" if is_shown else name
        raise CallError(ErrorKind.COMMAND_VERSION, node, command_version, current)
