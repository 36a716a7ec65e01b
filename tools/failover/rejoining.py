"""`watchword rejoin`: lets a replaced node join the new cluster, and lists the revocations that only it has seen."""

import os
import tempfile
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from agent.machine import sealing
from agent.machine.client_files import request_of
from agent.machine.host import NODE, this_host
from agent.machine.ownership import hand_over_on_exit
from agent.machine.service import start_command
from cluster.node import bootstrap
from cluster.node.backup.file_check import check_backup
from cluster.node.clock import system_wall_ms
from cluster.node.errors import NodeError
from cluster.node.histories import fence_files
from cluster.node.restore.state_copy import RecoveredState
from cluster.state.apply import State
from cluster.state.members.origins import origins_of
from cluster.state.members.records import Origin
from datastore.backups.files import BackupFiles
from datastore.errors import DatastoreError
from datastore.keys import key_text, parse_kek
from datastore.private_files import replace_file
from datastore.recipients import OpeningKeys, new_recovery_key, recipient_text
from tools.backup import creation
from tools.backup.incoming_backup import resolve_backup_target
from tools.failover import repeating
from tools.failover.local_node import LocalNode
from tools.install import starting
from tools.nodes import joining
from tools.nodes.join_codes import redeem
from tools.output import ExitCode, Output, command_line
from tools.restore.differences import list_differences
from tools.restore.revocations import Revocation
from tools.session import Session
from tools.site.reviews import changes_document
from tools.times import moment
from watchword import join_token
from watchword.errors import FailedPrecondition, InvalidArgument, WatchwordError
from watchword.internal_client import InternalClient

INVITATION_S: Final = 600


async def rejoin(place: LocalNode, session: Session, code: tuple[str, str] | None, *, repeat: bool) -> ExitCode:
    """Replace the node's files with those of a new member, and list the old side's revocations.

    `code` is a host of the new cluster with a join code. Without it, the profile must be an operator's there.
    """
    old = None
    if not place.is_interrupted and not place.is_rejoining:
        try:
            token = await _get_join_token(place, session, code)
        except WatchwordError as error:
            is_replaced = place.find_kept_directory() and not fence_files.read_fence(place.node.directory)
            if is_replaced and error.reason in {"JOIN_CODE_USED", "MACHINE_EXISTS"}:
                error.advice = (
                    "this machine seems to be in the new cluster already; to list the old side's revocations, run"
                    " `watchword rejoin --compare`"
                )
            raise
        place.stop()
        try:
            old = _read_old_side(place, None, session.output)
            with place.lock_directory():
                await _write_new_files(place, old, token)
        except BaseException:
            if place.host is not None:
                place.host.start(NODE)
            raise
    kept = place.find_kept_directory()
    if place.is_interrupted or kept is None:  # otherwise an earlier attempt has replaced the files
        with place.lock_directory():
            place.mark_rejoining()
            kept = place.replace_files()
    await place.start()
    name = place.node.options.name
    lines = [f"{name} has joined the new cluster. Its old files are kept in {kept}."]
    if place.host is None:
        start = start_command(place.node.kek) or command_line("serve", "--config", str(place.node.path))
        lines += ["Start it now, since the next node can join only after that:", f"    {start}"]
    for line in lines:
        session.output.note(line)
    document = {"name": name, "config": str(place.node.path), "kept": str(kept)}
    async with _connect(place, session) as client:
        new = await _fetch_state(client)
        place.finish_rejoining(new)
        old = old or _read_old_side(place, kept, session.output)
        compared, lines = await _offer_revocations(place, client, session.output, old, new, kept, repeat=repeat)
    session.output.answer(document | compared, *lines)
    return ExitCode.OK


async def compare_only(place: LocalNode, session: Session, *, repeat: bool) -> ExitCode:
    """List the revocations of a fenced node, or of one that has rejoined."""
    kept = None if fence_files.read_fence(place.node.directory) else place.find_kept_directory()
    if kept is None and place.host is not None:
        advice = "run `watchword rejoin HOST CODE`, which lists them"
        raise FailedPrecondition("this machine has not rejoined, so it can't ask the new cluster", advice=advice)
    old = _read_old_side(place, kept, session.output)
    kept = kept or place.node.directory
    async with _connect(place, session) as client:
        new = await _fetch_state(client)
        compared, lines = await _offer_revocations(place, client, session.output, old, new, kept, repeat=repeat)
    session.output.answer(compared, *lines)
    return ExitCode.OK


def _read_old_side(place: LocalNode, kept: Path | None, output: Output) -> RecoveredState:
    try:
        return place.read_state(kept)
    except NodeError, DatastoreError:
        if not output.as_json:
            output.note("The old side's data can't be read here, so its revocations are not known.")
        raise


def _describe_limits(old: RecoveredState) -> list[str]:
    skipped = [f"Skipped: {problem}" for problem in old.passed_over]
    return [
        *skipped,
        f"This node's old data ends at {moment(old.state.position.stamp_ms)}.",
        "Later changes on other old nodes are not known until those rejoin.",
    ]


@asynccontextmanager
async def _connect(place: LocalNode, session: Session) -> AsyncIterator[InternalClient]:
    """Yield a client that knows the newest incarnation. On an installed machine, it has root's profile."""
    async with starting.client_of(place.host) if place.host else _connect_to_new_cluster(place, session) as client:
        await client.get_statuses(timeout_s=3)
        yield client


def _connect_to_new_cluster(place: LocalNode, session: Session) -> InternalClient:
    """Return a client of the new cluster. It refuses an old, unfenced node once a new one has answered."""
    profile = session.profile()
    fence = fence_files.read_fence(place.node.directory)
    if fence is not None and fence.notice.client_address not in profile.endpoints:
        profile = replace(profile, endpoints=(fence.notice.client_address, *profile.endpoints))
    return InternalClient(profile, timeout_s=starting.CALL_S)


async def _get_join_token(place: LocalNode, session: Session, code: tuple[str, str] | None) -> join_token.JoinToken:
    node = place.node
    if code is not None:
        admission = await redeem(*code, name=node.options.name, host=node.client.host)
        if not admission.has_node:
            raise InvalidArgument("this join code is for machines without a node", advice="print another one")
        token = join_token.decode(admission.token)
    else:
        async with _connect_to_new_cluster(place, session) as client:
            await client.get_statuses(timeout_s=3)  # so that the client knows the newest incarnation
            token = join_token.decode((await client.invite(INVITATION_S)).token)
    if token.ca.strip() != node.ca_file.read_bytes().strip():
        raise FailedPrecondition("this is another cluster, and nothing was changed", advice="use `watchword leave`")
    return token


async def _write_new_files(place: LocalNode, old: RecoveredState, token: join_token.JoinToken) -> None:
    kek = next((key for key in place.load_keys() if key.id == token.kek_id), None)
    if kek is None and (place.host is None or place.node.kek != sealing.SOURCE):
        advice = f"name its file as next_kek in {place.node.path}, and repeat this command"
        raise InvalidArgument(f"this node lacks the cluster's key-encryption key, {token.kek_id}", advice=advice)
    joining.begin_joining(place.new_files)
    request = request_of(place.new_files / bootstrap.KEY_FILE)
    # The old cluster would refuse this, since the name is taken there.
    answer = await joining.ask_to_join(token, place.plan_new_node(), request, kek_id=kek.id if kek else "")
    joining.check_answer(answer, token)
    cluster_kek = kek or parse_kek("the key that the cluster sent", answer.kek.encode())
    joining.write_member(place.new_files, answer, cluster_kek)
    if kek is None and place.host is not None:
        sealing.store(place.host, key_text(cluster_kek).encode())
    place.mark_complete(old.identity)


async def _fetch_state(client: InternalClient) -> State:
    """Fetch the new cluster's present state, as a backup that only this process can open."""
    key = new_recovery_key(os.urandom)
    keys = OpeningKeys((key,))
    this_host().use_scratch()
    with tempfile.TemporaryDirectory(prefix="watchword-") as folder:
        await creation.create(client, resolve_backup_target(f"{folder}/backup"), [recipient_text(key.recipient)], None)
        return check_backup(BackupFiles(), f"{folder}/backup", keys).state


async def _offer_revocations(
    place: LocalNode,
    client: InternalClient,
    output: Output,
    recovered: RecoveredState,
    new: State,
    kept: Path,
    *,
    repeat: bool,
) -> tuple[dict[str, Any], list[str]]:
    """List what only the old side has, and repeat it if that is wanted. Returns the result as JSON and as lines."""
    old = recovered.state
    if new.identity.incarnation_id == old.identity.incarnation_id:
        raise FailedPrecondition("this node belongs to the cluster that answers", advice="see `watchword status`")
    revocations = list_differences(old, new, system_wall_ms())
    with hand_over_on_exit(kept):
        files = [_save_old_file(revocation, kept) for revocation in revocations]
    if not output.as_json:
        output.answer({}, *_list_differences(revocations, files), *_describe_limits(recovered))
    recoveries = _list_recoveries_since(old, new)
    outcome = await repeating.offer_to_repeat(client, revocations, recoveries, output, yes=repeat)
    rows = [
        {
            "kind": revocation.kind,
            "subject": revocation.subject,
            "text": revocation.text,
            "repeated": is_done,
            "file": file or None,
            "gains": is_gain,
        }
        for revocation, is_done, is_gain, file in zip(revocations, outcome.done, outcome.gains, files, strict=True)
    ]
    changes = changes_document(outcome.review)
    document = {"revocations": rows, "changes": changes, "compared_until": old.position.stamp_ms}
    return document, list(_summarize_repetition(place, rows))


def _list_recoveries_since(old: State, new: State) -> list[Origin]:
    """The restores and failovers that have led to `new` since the sides parted."""
    shared = {origin.at_ms for origin in origins_of(old).values()}
    return [origin for origin in origins_of(new).values() if origin.at_ms not in shared]


def _list_differences(revocations: list[Revocation], files: list[str]) -> Iterator[str]:
    yield "The old side differs from the new cluster:" if revocations else "The old side has no other revocations."
    for revocation, file in zip(revocations, files, strict=True):
        yield f"  {revocation.text}; see {file}" if file else f"  {revocation.text}"


def _summarize_repetition(place: LocalNode, rows: list[dict[str, Any]]) -> Iterator[str]:
    repeated = sum(row["repeated"] for row in rows)
    if repeated:
        yield f"Repeated {repeated}."
    for row in rows:
        if row["gains"] and not row["repeated"]:
            yield f"Not repeated, because somebody gains by it: {row['text']}"
    if left := len(rows) - repeated:
        again = "watchword rejoin --compare"
        if place.host is None:
            again += f" --dir {place.node.directory}"
        yield f"{left} not repeated: review these, and change them by hand. To see the list again, run: {again}"


def _save_old_file(revocation: Revocation, kept: Path) -> str:
    """Write the old side's file that belongs to a change, if it has one. Returns its path, or ""."""
    if revocation.file is None:
        return ""
    name, contents = revocation.file
    replace_file(kept / name, contents)
    return str(kept / name)
