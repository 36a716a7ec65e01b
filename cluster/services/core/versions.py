"""Refuses operations that a node is too old for, with an error that names the node and its release."""

from cluster.services.errors import CallError, ErrorKind
from cluster.state.apply import State
from cluster.state.members import reads as member_reads


def refuse_newer(state: State, needed: int) -> None:
    """Raises CallError (FAILED_PRECONDITION) if a command of version `needed` may not be proposed yet."""
    if state.identity.command_version < needed:
        raise _explain_missing_version(state, needed)


def _explain_missing_version(state: State, needed: int) -> CallError:
    reports = member_reads.member_reports(state)
    old_members = []
    for member_id, member in member_reads.members(state).items():
        report = reports.get(member_id)
        if not member.leaving and (report is None or report.command_version < needed):
            version = (
                f"release {report.release}, commands up to {report.command_version}" if report else "version unknown"
            )
            old_members.append(f"{member.name} ({version})")
    if old_members:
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
