"""`watchword failover`: makes this machine's node the first of a new cluster, which fences the old one."""

import contextlib
import os
import shutil
from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final, NamedTuple

import msgspec

from agent.machine.host import NODE
from agent.machine.service import start_command
from cluster.node.clock import system_wall_ms
from cluster.node.errors import DataRefusedError
from cluster.node.histories import fence_files
from cluster.node.histories.fence_rules import plan_takeover
from cluster.node.histories.pause_file import change_pauses
from cluster.node.restore.plan import RestorePlan
from cluster.node.restore.restored_node import PROFILE_FILE, restore
from cluster.node.restore.revocations.choice import Answer
from cluster.node.restore.state_copy import RecoveredState
from cluster.state.members import failovers
from cluster.state.members import reads as member_reads
from cluster.state.members.records import FAILOVER
from cluster.state.restored_state import Options
from datastore.files import RealFiles
from datastore.recipients import OpeningKeys
from tools.failover import after_revert
from tools.failover.fenced_nodes import FencedNodes, list_fenced_nodes
from tools.failover.folder_history import describe_later_data
from tools.failover.local_node import LocalNode
from tools.output import ExitCode, Output, command_line
from tools.prompt import ask_to_confirm, is_interactive
from tools.restore import statements
from tools.restore.preparation import PreparedRestore, prepare_failover
from tools.restore.report_form import Task, print_result, print_tasks
from tools.restore.request import RestoreRequest
from tools.restore.restore_keys import RestoreKeys
from tools.restore.restore_run import newest_incarnation_seen_by_clients
from tools.restore.result_document import build_restore_document
from tools.restore.steps import check_result, choose_operator
from tools.session import Session
from tools.times import duration, moment
from watchword.errors import FailedPrecondition, ProfileError, WatchwordError
from watchword.internal_client import InternalClient
from watchword.v1.cluster_pb2 import GetStatusResponse

ASK_S: Final = 3.0


class FailoverOptions(NamedTuple):
    """The command's options, which mean the same as for a restore."""

    counter_jump: int
    only_this_source: bool
    answer: Answer
    operator: str | None
    stopped_ms: int | None
    fences_all: bool = False


async def fail_over(place: LocalNode, session: Session, options: FailoverOptions, *, yes: bool) -> ExitCode:
    output = session.output
    document: dict[str, Any] = {}
    prepared = None
    if not place.is_interrupted:
        if place.host is not None and not is_interactive():
            ask_to_confirm("", yes)  # refuses before the node is stopped
        await place.check_names()
        others = [
            status for status in await _ask_for_statuses(place, session) if status.node.id != place.node.options.name
        ]
        place.stop()
        try:
            place.check_ports()
            own = place.read_state()
            prepared, options = _prepare(place, own, options, output)
            fenced = _choose_fenced_nodes(place, own, prepared, others, options, output, yes=yes)
            consequences = _describe_consequences(place, prepared.recovered, others, options, fenced)
            for line in (*describe_later_data(prepared), *consequences):
                output.note(line)
            for warning in prepared.warnings:
                output.note(f"warning: {warning}")
            is_confirmed = ask_to_confirm("Fail over?", yes)
        except BaseException:
            with contextlib.suppress(WatchwordError):  # a node that can't start must not hide the reason
                _restart_node(place)
            raise
        if not is_confirmed:
            _restart_node(place)
            output.note("Nothing was changed.")
            return ExitCode.REJECTED
    with place.lock_directory():
        if prepared is not None:
            document = _write_new_files(place, session, prepared, others, options, fenced)
        kept = place.replace_files()
    await place.start()
    document |= {"kept": str(kept), "config": str(place.node.path)}
    print_result(_describe_result(place, document), [*_list_facts(document)], output)
    output.answer(document)
    print_tasks(document.get("warnings", ()), [*_list_tasks(place, document)], output)
    return ExitCode.OK


def _prepare(
    place: LocalNode, own: RecoveredState, options: FailoverOptions, output: Output
) -> tuple[PreparedRestore, FailoverOptions]:
    """Continue from the node's state like a restore. The returned options name who gets a profile."""
    directory = place.node.directory
    request = RestoreRequest(
        directory,
        RestoreKeys(OpeningKeys(tuple(place.load_keys()))),
        node_directory=directory,
        node_folder=place.node.backups,
        is_only_source=options.only_this_source,
        answer=options.answer,
    )
    request, recovered = after_revert.choose_source(request, own, output)
    prepared = prepare_failover(request, recovered, output, system_wall_ms())
    if place.host is not None:
        return prepared, options
    operator, warnings = choose_operator(options.operator, prepared)
    return replace(prepared, warnings=(*prepared.warnings, *warnings)), options._replace(operator=operator)


def _choose_fenced_nodes(
    place: LocalNode,
    own: RecoveredState,
    prepared: PreparedRestore,
    others: list[GetStatusResponse],
    options: FailoverOptions,
    output: Output,
    *,
    yes: bool,
) -> FencedNodes:
    """Name the nodes that a restore separates from this one, and ask whether to fence them too."""
    fence = fence_files.read_fence(place.node.directory)
    fenced = list_fenced_nodes(own.state, prepared.recovered.state, fence, others, str(place.node.peer))
    if not fenced.separated:
        return fenced
    output.note(
        f"The nodes at {', '.join(fenced.separated)} belong to another incarnation, as after a restore. If this node is"
        " a practice copy, they may be the live site."
    )
    if options.fences_all or (not yes and ask_to_confirm("Fence them too, even if they are serving?", yes=False)):
        output.note("They will be fenced too.")
        return fenced.with_separated()
    output.note("This failover doesn't fence them. To do that, add --fence-all.")
    return fenced


def _restart_node(place: LocalNode) -> None:
    if place.host is not None:
        place.host.start(NODE)


async def _ask_for_statuses(place: LocalNode, session: Session) -> list[GetStatusResponse]:
    """Ask the nodes that can be reached for their status. A failover needs neither them nor a profile."""
    with contextlib.suppress(WatchwordError):
        profile = session.profile()
        fence = fence_files.read_fence(place.node.directory)
        if profile.ca_file.read_bytes() == place.node.ca_file.read_bytes():
            endpoints = set(profile.endpoints)
            if fence:
                endpoints.add(fence.notice.client_address)
            async with InternalClient(replace(profile, endpoints=tuple(endpoints)), timeout_s=ASK_S) as client:
                answers = await client.get_statuses()
            return [answer for answer in answers.values() if isinstance(answer, GetStatusResponse)]
    return []


def _describe_consequences(
    place: LocalNode,
    recovered: RecoveredState,
    others: list[GetStatusResponse],
    options: FailoverOptions,
    fenced: FencedNodes,
) -> Iterator[str]:
    name = place.node.options.name
    position = recovered.state.position
    replaced = sorted(member.name for member in member_reads.members(recovered.state).values() if member.name != name)
    yield (
        f"{name} becomes the only node of a new cluster. Its data ends at {moment(position.stamp_ms)},"
        f" {duration(max(0, system_wall_ms() - position.stamp_ms))} ago."
    )
    if fence := fence_files.read_fence(place.node.directory):
        fate = "is not stopped" if fence.notice.peer_address in fenced.separated else "stops in turn"
        yield (
            f"Lost: all changes in the cluster that {fence.notice.name} began at {moment(fence.notice.at_ms)}."
            f" That cluster {fate}."
        )
    for status in others:
        if status.incarnation.id == recovered.identity.incarnation_id and status.node.last_index > position.index:
            later_entries = status.node.last_index - position.index
            yield f"Lost: {later_entries} later entries on {status.node.id}. Better fail over there."
    yield from (f"Lost, perhaps: what a damaged file held ({problem})." for problem in recovered.passed_over)
    yield (
        "May be lost: all that the other nodes have accepted since then, or still accept. A user who was disabled there"
        " can sign in here, until `watchword rejoin` lists such revocations."
    )
    yield (
        "Recovery codes and bypasses become invalid, counter-based tokens skip ahead, and time-based tokens pause for"
        " one to three minutes."
    )
    if options.stopped_ms is not None:
        yield (
            "--stopped-at shortens that pause. If the other nodes are only cut off, a code that they have just accepted"
            " works here once more."
        )
    if replaced:
        yield (
            f"If {', '.join(replaced)} can still reach a majority, both sides accept sign-ins until the link is back."
            " The old side then stops."
        )
    elif fence is None and recovered.state.count(FAILOVER) and not failovers.is_from_restore(recovered.state):
        yield f"warning: {name} has already failed over, and is the only node. Another failover is not needed."
    working = [status.node for status in others if status.quorum]
    if stopped := [node.id for node in working if node.peer_address not in fenced.separated]:
        yield f"warning: {', '.join(stopped)} can be reached and can sign users in. A failover stops that cluster."
    if spared := [node.id for node in working if node.peer_address in fenced.separated]:
        yield f"warning: {', '.join(spared)} can sign users in, and will go on. Don't let users reach both clusters."


def _write_new_files(
    place: LocalNode,
    session: Session,
    prepared: PreparedRestore,
    others: list[GetStatusResponse],
    options: FailoverOptions,
    fenced: FencedNodes,
) -> dict[str, Any]:
    recovered = prepared.recovered
    fence = fence_files.read_fence(place.node.directory)
    now_ms = system_wall_ms()
    known_numbers = [status.incarnation.counter for status in others]
    if place.host is None:  # as for `restore --dir`
        with contextlib.suppress(ProfileError):  # a client's unreadable file must not stop a failover
            known_numbers.append(newest_incarnation_seen_by_clients(session, place.node.directory))
    planned = plan_takeover(
        fence,
        fence_files.read_lifted_fences(place.node.directory),
        known_numbers,
        fenced.peers,
    )
    keks = place.load_keys()
    kek_id = member_reads.key_status(recovered.state, keks[0].id).kek_id
    plan = RestorePlan(
        directory=place.new_files,
        node=place.plan_new_node(),
        kek=next((each for each in keks if each.id == kek_id), keks[0]),
        kek_spec=place.node.kek,
        incarnation=planned.incarnation,
        operator=options.operator,
        options=Options(
            options.counter_jump,
            failover=True,
            further_peers=planned.further_peers,
            spared_peers=fenced.separated,
            stopped_ms=options.stopped_ms,
            seen_running_ms=now_ms if others else 0,
        ),
    )
    shutil.rmtree(place.new_files, ignore_errors=True)
    restoration = restore(RealFiles(), recovered, plan, os.urandom, now_ms)
    place.mark_agent_if_refused(restoration.state)
    place.mark_complete(recovered.identity)
    document = build_restore_document(recovered, plan, restoration, now_ms, prepared.later.ends, prepared.choice)
    if plan.operator is not None:
        document["profile"] = str(place.node.directory / PROFILE_FILE)
    return document | {"warnings": [*prepared.warnings, *check_result(prepared, plan, restoration)]}


def _describe_result(place: LocalNode, document: dict[str, Any]) -> str:
    """Return the first sentence of the report. The document of a continued failover has only the paths."""
    cluster = f"incarnation {document['incarnation']}" if "incarnation" in document else "a new cluster"
    state = "is not running yet" if place.host is None else "runs with this machine's services"
    return f"Failed over: {place.node.options.name} is the first node of {cluster}, and {state}."


def _list_facts(document: dict[str, Any]) -> Iterator[str]:
    if "incarnation" in document:
        yield from statements.describe_data(document)
    if document.get("profile"):
        yield f"A new profile is {document['profile']}."
    yield f"The old files are kept in {document['kept']}. Searches read the earlier audit trail there."


def _list_tasks(place: LocalNode, document: dict[str, Any]) -> Iterator[Task]:
    if place.host is None:
        start = start_command(place.node.kek) or command_line("serve", "--config", str(place.node.path))
        yield Task("Start the node:", commands=[start])
    if document.get("undone") or document.get("undone_revocations"):
        yield from statements.list_change_tasks(document)
    yield from _list_joining_tasks(place)
    if "incarnation" in document:
        yield from statements.list_code_tasks(document)


def _list_joining_tasks(place: LocalNode) -> Iterator[Task]:
    no_tolerance = "The cluster tolerates no failure yet. On each other machine, when it can reach this one:"
    if place.host is None:
        yield Task(no_tolerance, commands=["watchword rejoin --dir NODE_DIR"])
        return
    yield Task("Print a HOST and a CODE here:", commands=["watchword machine code"])
    if place.host.container:
        in_container = "Empty containers join by themselves. In one that returns with its old data, run:"
        yield Task(in_container, commands=["watchword rejoin HOST CODE"])
        return
    yield Task(no_tolerance, commands=["watchword rejoin HOST CODE"])
    yield Task("Remove machines that are gone with `watchword machine remove NAME`. New ones use `watchword join`.")


def lift_fence(place: LocalNode, session: Session, *, yes: bool) -> ExitCode:
    fence = fence_files.read_fence(place.node.directory)
    if fence is None:
        raise FailedPrecondition("this node is not fenced", reason="NOT_FENCED", advice="see `watchword status`")
    session.output.note(
        f"This node is {fence_files.describe_fence(fence.notice)}. If that cluster still runs, both"
        " accept the same codes once a"
        " majority of the old nodes is lifted. To stop it instead, run `watchword failover` here."
    )
    if not ask_to_confirm("Lift the fence?", yes):
        session.output.note("Nothing was changed.")
        return ExitCode.REJECTED
    place.stop()
    with place.lock_directory():
        with contextlib.suppress(DataRefusedError):  # the node may then hold sign-ins, and says so
            change_pauses(place.node.directory, lambda pauses: pauses.with_lifted(fence.notice.at_ms, system_wall_ms()))
        fence_files.lift_fence(place.node.directory, fence)
    _restart_node(place)
    state = "The node is running again." if place.host else "Start the node."
    session.output.answer({"lifted": fence.notice.counter}, f"The fence is lifted. {state}")
    return ExitCode.OK


def order_notice(place: LocalNode, session: Session, *, yes: bool) -> ExitCode:
    """Let a restored node send the notice that it withholds after a pause."""
    session.output.note(
        "This node will fence the former nodes that were down at the time of its restore, even if they have served"
        " since. What they have accepted since then is lost, until `watchword rejoin` offers their revocations."
    )
    if not ask_to_confirm("Is this the site that is in use?", yes):
        session.output.note("Nothing was changed.")
        return ExitCode.REJECTED
    place.stop()
    try:
        restore = failovers.find_restore(place.read_state().state)
        if restore is None:
            raise FailedPrecondition(
                "this node has no notice of a restore to send", advice="to stop other nodes, omit --send-notice"
            )
        with place.lock_directory():
            now_ms = system_wall_ms()
            change_pauses(place.node.directory, lambda old: msgspec.structs.replace(old, notice_ordered_ms=now_ms))
    finally:
        _restart_node(place)
    state = "The node is running again." if place.host else "Start the node within an hour."
    text = f"The notice goes to {', '.join(restore.peers)} until the node's next pause. {state}"
    session.output.answer({"notified": list(restore.peers)}, text)
    return ExitCode.OK
