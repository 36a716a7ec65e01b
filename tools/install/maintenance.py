"""`watchword restart` and `leave`: take this machine out for a moment, or for good."""

import contextlib
import fnmatch
from dataclasses import replace
from typing import Final

import httpx

from agent.directory import profile_path
from agent.machine.host import AGENT, DRILL_TIMER, NODE, Host, set_aside
from agent.maintenance import voters_in
from agent.trial import machine as trial_machine
from cluster.node.configuration.options import LoadedConfiguration, load_configuration
from cluster.state.core.commands import VERSION_SERVED_MIN
from tools.cluster.renewal import find_installed_profiles
from tools.cluster.view import Answer, not_asked, view_of
from tools.install import starting
from tools.long_work import showing_node_progress
from tools.nodes.last_trail import LastTrail, last_trail
from tools.nodes.node_operator import remove_node
from tools.output import ExitCode, Output
from watchword.errors import FailedPrecondition, NotFound, ProfileError, Unavailable, WatchwordError
from watchword.internal_client import InternalClient
from watchword.lookups import lookups
from watchword.paths import exists
from watchword.problems import current_statuses
from watchword.profile import Profile, load_profile

ASK_S: Final = 3.0
OTHERS_S: Final = 120.0  # for another machine to finish its own restart
# The units of programs with hand-written files.
HAND_WRITTEN: Final = ("watchword-radius.service", "watchword-web*.service", "watchword-connector@*.service")
UPGRADE_BY_STOPPING: Final = (
    "upgrade all machines together: (1) run `watchword settings set version_rise_held off`; (2) on each machine, run"
    " `systemctl stop watchword-agent watchword`; (3) install the new release on each; (4) start these units on each."
    " See docs/upgrade.md#upgrade-from-an-older-release"
)


async def restart(host: Host, output: Output, *, force: bool) -> ExitCode:
    restarted = []
    lookups.load(host.node)
    node = load_configuration(host.config) if exists(host.config) and NODE in host.active_units() else None
    if host.active_units():
        _refuse_from_older_release(await _answers(host, node))
    if node is not None:
        await _restart_node(host, node, output, force=force)
        restarted.append(NODE)
    for unit in host.active_units():
        if unit == AGENT or any(fnmatch.fnmatch(unit, each) for each in HAND_WRITTEN):
            host.systemctl("restart", unit)
            restarted.append(unit)
    done = f"Restarted {', '.join(restarted)}. The next machine may follow."
    output.answer({"restarted": restarted}, done if restarted else "Nothing of Watchword runs on this machine.")
    return ExitCode.OK


def _refuse_from_older_release(answers: dict[str, Answer]) -> None:
    """Raises FailedPrecondition if the restarted programs would sign nobody in until all machines are upgraded."""
    versions = [status.command_version for status in current_statuses(answers).values()]
    if versions and max(versions) < VERSION_SERVED_MIN:
        raise FailedPrecondition(
            f"nothing was restarted, because a rolling upgrade needs command version {VERSION_SERVED_MIN}, and the"
            f" cluster has {max(versions)}",
            reason="CLUSTER_VERSION",
            advice=UPGRADE_BY_STOPPING,
        )


async def _restart_node(host: Host, node: LoadedConfiguration, output: Output, *, force: bool) -> None:
    name = node.options.name

    async def can_be_spared() -> bool:
        return not voters_in(await _answers(host, node)).need(name)

    async def is_back() -> bool:
        answers = await _answers(host, node)
        return name in voters_in(answers).serving if answers else await _is_ready(node)

    if not force and not await can_be_spared():
        output.note("Another node is offline or drained, so sign-ins would stop. Waiting for it.")
        advice = "bring it back; or, to restart although sign-ins stop for a moment, run: watchword restart --force"
        await starting.wait_until(
            can_be_spared, "nothing was restarted, since another node is not back", advice, OTHERS_S
        )
    before = await _answers(host, node)
    if before and len(view_of(before).nodes) < 3:
        output.note("With fewer than three nodes, sign-ins stop for a moment.")
    with showing_node_progress(node.directory):
        host.systemctl("restart", NODE)
        if not before or view_of(before).quorum:
            advice = f"restart no other machine yet; for the cause, run: watchword diagnose --config {host.config}"
            await starting.wait_until(is_back, "the node has not begun to serve again", advice, node=node.directory)


async def _answers(host: Host, node: LoadedConfiguration | None) -> dict[str, Answer]:
    """The nodes' statuses for any profile on this machine; empty if there is none that the node accepts."""
    for path in (
        host.profile,
        profile_path(host.agent),
        *(each.profile for each in find_installed_profiles(host.root)),
    ):
        with contextlib.suppress(WatchwordError):
            profile = load_profile(path)
            answers = await _statuses(profile, (str(node.client),) if node else profile.endpoints)
            if any(isinstance(each, Unavailable) for each in answers.values()):
                answers |= await _statuses(profile, profile.endpoints)
            elif all(isinstance(each, WatchwordError) for each in answers.values()):
                continue
            return answers | (await _statuses(profile, further) if (further := not_asked(answers)) else {})
    return {}


async def _statuses(profile: Profile, endpoints: tuple[str, ...]) -> dict[str, Answer]:
    async with InternalClient(replace(profile, endpoints=endpoints), timeout_s=ASK_S) as client:
        return dict(await client.get_statuses())


async def _is_ready(node: LoadedConfiguration) -> bool:
    if node.metrics is None:
        return True
    with contextlib.suppress(httpx.HTTPError):
        async with httpx.AsyncClient(timeout=ASK_S, trust_env=False) as client:
            return (await client.get(f"http://{node.metrics}/readyz")).is_success
    return False


async def own_last_trail(host: Host) -> LastTrail:
    """What only this machine's node has of the audit trail. Without a cluster that answers, nothing is removed."""
    if exists(host.config) and not host.is_trial:
        node = load_configuration(host.config)
        statuses = [each for each in (await _answers(host, node)).values() if not isinstance(each, WatchwordError)]
        if statuses:
            with contextlib.suppress(ProfileError):  # the removal reports it
                return await last_trail(load_profile(host.profile), statuses[0], node.options.name)
    return LastTrail(host.name())


async def leave(host: Host, output: Output, trail: LastTrail, *, force: bool) -> ExitCode:
    name = host.name()
    is_removed = False
    if host.is_trial:
        trial_machine.erase(host)
        lines = [
            f"The rehearsal has ended, and its {'data is' if host.container else 'data and keys are'} erased.",
            *(["Delete its volume, and the secret with its key."] if host.container else []),
            "Delete any copy of the recovery kit here.",
        ]
        output.answer({"name": name, "removed": False, "kept": []}, *lines)
        return ExitCode.OK
    if exists(host.config):
        node = load_configuration(host.config)
        name = node.options.name
        try:
            is_removed = await _remove(host, node)
        except WatchwordError as error:
            if not force:
                error.advice = f"{error.advice}; with --force, only this machine is stopped".removeprefix("; ")
                raise
            output.note(f"warning: {error.message}")
    elif not host.is_member:
        output.answer({"name": name, "removed": False, "kept": []}, "This machine belongs to no cluster.")
        return ExitCode.OK
    for unit in (AGENT, DRILL_TIMER, NODE):
        host.systemctl("disable", "--now", unit)
    had_node = exists(host.config)
    kept = [str(moved) for each in (host.node, host.agent, host.profile.parent) if (moved := set_aside(each))]
    host.finish()
    lines = [f"{name} has left the cluster." if is_removed else f"Watchword is stopped on {name}."]
    if host.container:
        lines.append("This container now waits. Restore the cluster here, or restart the container to let it join.")
    elif not is_removed:
        removal = f"  watchword machine remove {name}" + (" --with-node" if had_node else "")
        lines += ["If other machines of the cluster are left, run on one of them:", removal]
    kept += [] if host.container else [str(host.etc)]
    lines += [
        "Data, keys and the audit trail are kept. Delete them when you no longer need them:",
        *(f"  {e}" for e in kept),
    ]
    output.answer({"name": name, "removed": is_removed, "kept": kept, **trail.document}, *lines)
    trail.advise(output, *kept[:1])
    return ExitCode.OK


async def _remove(host: Host, node: LoadedConfiguration) -> bool:
    """Remove the machine and its node from the cluster. The only node stays, since there is no cluster without it."""
    name = node.options.name
    answers = await _answers(host, node)
    if not (view := view_of(answers)).quorum:
        raise Unavailable("the cluster does not answer, or has no quorum", advice="see `watchword status`")
    others = tuple(each["address"] for each in view.nodes if each["id"] != name)
    if not others:
        return False
    if not voters_in(answers).have_majority_without(name, is_leaving=True):
        advice = "first bring the other nodes back, or remove those that are lost"
        raise FailedPrecondition("without this node there would be no majority", reason="QUORUM_AT_RISK", advice=advice)
    async with InternalClient(
        replace(load_profile(host.profile), endpoints=others), timeout_s=starting.CALL_S
    ) as client:
        host.systemctl("stop", AGENT)
        # The machine goes first, since root's certificate ends with the node.
        with contextlib.suppress(NotFound, FailedPrecondition):
            await client.remove_machine(name)
        with contextlib.suppress(NotFound):
            await remove_node(client, load_profile(host.profile), name)
    return True
