"""Decides whether a restored cluster tells the former nodes that it has replaced them.

A node obeys that notice only if it was down at the time of the restore (`pauses.py`). But one node of a
running site may happen to be off, so a restore beside a site with a quorum sends no notice at all.
"""

from dataclasses import replace

from cluster.node.clock import system_wall_ms
from cluster.node.restore.plan import RestorePlan
from tools.output import Output
from tools.restore import old_site
from tools.restore.preparation import PreparedRestore


def with_notice(
    plan: RestorePlan, prepared: PreparedRestore, output: Output, *, has_stopped: bool = False
) -> RestorePlan:
    """Return the plan of a real restore, which fences the former nodes. `has_stopped`: none has just answered."""
    if plan.new_keys is not None:
        return plan  # the former nodes don't trust the new certificate authority
    if not has_stopped and (address := old_site.find_quorum(prepared)):
        output.note(
            f"warning: the old site is running at {address}, and this restore won't stop it; don't let users reach both"
        )
        return replace(plan, options=replace(plan.options, seen_running_ms=system_wall_ms()))
    later_peers = tuple(peer for end in prepared.later.ends if end.is_proven for peer in end.peer_addresses)
    return replace(plan, options=replace(plan.options, sends_notice=True, further_peers=later_peers))
