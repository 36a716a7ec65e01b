"""`watchword rejoin`: lets a replaced node join the new cluster, and lists the revocations that only it has seen."""

import os
import tempfile
from collections.abc import AsyncIterator, Iterator, Sequence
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
from cluster.node.restore.revocations.model import Kind
from cluster.node.restore.revocations.offers import Finding
from cluster.node.restore.state_copy import RecoveredState
from cluster.services.rules.current_file import with_names
from cluster.services.site.stored_file import site_file
from cluster.state.apply import State
from cluster.state.core.parts import content_of
from cluster.state.rules import revisions as rule_revisions
from cluster.state.users.named_users import current_names
from datastore.backups.files import BackupFiles
from datastore.errors import DatastoreError
from datastore.keys import key_text, parse_kek
from datastore.private_files import replace_file
from datastore.recipients import OpeningKeys, new_recovery_key, recipient_text
from tools.backup import creation
from tools.backup.incoming_backup import resolve_backup_target
from tools.failover import repeating
from tools.failover.former_history import FormerHistory, read_former_history
from tools.failover.local_node import LocalNode
from tools.install import starting
from tools.nodes import joining
from tools.nodes.join_codes import redeem
from tools.output import ExitCode, Output, command_line
from tools.restore.differences import SITE_CHANGED
from tools.restore.offer_question import ask_about_offers
from tools.restore.revocation_counts import Row, describe_row, rows_of
from tools.session import Session
from tools.times import moment
from watchword import join_token
from watchword.errors import FailedPrecondition, InvalidArgument, WatchwordError, one_line
from watchword.internal_client import InternalClient
from watchword.profile import Profile, load_profile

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
    profile = _load_profile(place, session)
    async with _connect(profile) as client:
        new = await _fetch_state(client)
        place.finish_rejoining(new)
        old = old or _read_old_side(place, kept, session.output)
        compared, lines = await _offer_revocations(
            place, client, profile, session.output, old, new, kept, repeat=repeat
        )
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
    profile = _load_profile(place, session)
    async with _connect(profile) as client:
        new = await _fetch_state(client)
        compared, lines = await _offer_revocations(
            place, client, profile, session.output, old, new, kept, repeat=repeat
        )
    session.output.answer(compared, *lines)
    return ExitCode.OK


def _read_old_side(place: LocalNode, kept: Path | None, output: Output) -> RecoveredState:
    try:
        return place.read_state(kept)
    except NodeError, DatastoreError:
        if not output.as_json:
            output.note("The old side's data can't be read here, so its revocations are not known.")
        raise


def _describe_limits(old: RecoveredState, former: FormerHistory) -> list[str]:
    skipped = [f"Skipped: {problem}" for problem in old.passed_over]
    if not former.is_complete:
        skipped.append("This node no longer has its first entries after the sides parted, so those are only listed.")
    return [
        *skipped,
        f"This node's old data ends at {moment(old.state.position.stamp_ms)}.",
        "Later changes on other old nodes are not known until those rejoin.",
    ]


def _load_profile(place: LocalNode, session: Session) -> Profile:
    """Return a profile for the new cluster. On an installed machine, that is root's."""
    if place.host is not None:
        return load_profile(place.host.profile)
    profile = session.profile()
    fence = fence_files.read_fence(place.node.directory)
    if fence is not None and fence.notice.client_address not in profile.endpoints:
        profile = replace(profile, endpoints=(fence.notice.client_address, *profile.endpoints))
    return profile


@asynccontextmanager
async def _connect(profile: Profile) -> AsyncIterator[InternalClient]:
    """Yield a client that knows the newest incarnation, and so refuses an old node that is not fenced."""
    async with InternalClient(profile, timeout_s=starting.CALL_S) as client:
        await client.get_statuses(timeout_s=3)
        yield client


async def _get_join_token(place: LocalNode, session: Session, code: tuple[str, str] | None) -> join_token.JoinToken:
    node = place.node
    if code is not None:
        admission = await redeem(*code, name=node.options.name, host=node.client.host)
        if not admission.has_node:
            raise InvalidArgument("this join code is for machines without a node", advice="print another one")
        token = join_token.decode(admission.token)
    else:
        async with _connect(_load_profile(place, session)) as client:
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
    profile: Profile,
    output: Output,
    recovered: RecoveredState,
    new: State,
    kept: Path,
    *,
    repeat: bool,
) -> tuple[dict[str, Any], list[str]]:
    """List what only the old side has, and repeat what is wanted of it. Returns the result as JSON and as lines."""
    old = recovered.state
    if new.identity.incarnation_id == old.identity.incarnation_id:
        raise FailedPrecondition("this node belongs to the cluster that answers", advice="see `watchword status`")
    former = read_former_history(kept, OpeningKeys(tuple(place.load_keys())), old, new, system_wall_ms())
    calls = await repeating.plan_calls(client, profile, former, new, system_wall_ms())
    with hand_over_on_exit(kept):
        rows = [_describe_finding(finding, old, kept, is_offered=finding in calls) for finding in former.findings]
        others = [_make_row(change.kind, change.subject, change.text, old, kept) for change in former.changes]
    if not output.as_json:
        output.answer({}, *_list_differences([*rows, *others]), *_describe_limits(recovered, former))
    doubtful = former.list_doubtful()
    if doubtful:
        output.note(
            f"warning: the restore has gone back to before {len(doubtful)} of these, perhaps to undo them, so --yes"
            " repeats none of those. To choose by caller, run `watchword rejoin --compare` at a terminal."
        )
    accepted = calls.keys() - doubtful if repeat else set(ask_about_offers([*calls], output))
    for finding, row in zip(former.findings, rows, strict=True):
        if finding in accepted:
            row["repeated"] = await _try_call(calls[finding], client, row["text"], output)
    document = {"revocations": [*rows, *others], "compared_until": old.position.stamp_ms}
    return document, list(_summarize_repetition(place, [*rows, *others]))


def _describe_finding(finding: Finding, old: State, kept: Path, *, is_offered: bool) -> Row:
    (described,) = rows_of([finding.revocation])
    text = describe_row(described)
    if is_offered and finding.offer is not None and finding.offer.kind is not finding.revocation.kind:
        text += " (to be disabled)"
    return _make_row(described["kind"], described["subject"], text, old, kept) | {"offered": is_offered}


def _make_row(kind: str, subject: str, text: str, old: State, kept: Path) -> Row:
    """Describe a change for --json. If it is one of a whole file, that is written for the operator to apply."""
    path = None
    if kind == Kind.RULES_CHANGED:
        latest = rule_revisions.latest(old)
        path = kept / "rules.toml"
        replace_file(path, with_names(content_of(old, latest.file), current_names(old, latest.revision)))
    elif kind in {Kind.GROUPS_CHANGED, SITE_CHANGED}:
        path = kept / "site.toml"
        replace_file(path, site_file(old))
    file = str(path) if path else None
    return {"kind": kind, "subject": subject, "text": text, "offered": False, "repeated": False, "file": file}


async def _try_call(call: repeating.Call, client: InternalClient, text: str, output: Output) -> bool:
    try:
        await call(client)
    except WatchwordError as error:
        output.note(f"warning: this could not be repeated ({text}): {error}")
        return False
    return True


def _list_differences(rows: Sequence[Row]) -> Iterator[str]:
    if not rows:
        yield "The old side has no changes that the recovery has missed."
    headings = {
        True: "Only the old side has these revocations, which can be repeated:",
        False: "Only the old side has these changes. Make those by hand that you still want:",
    }
    for is_offered, heading in headings.items():
        if listed := [row for row in rows if row["offered"] is is_offered]:
            yield heading
        for row in listed:
            yield one_line(f"  {row['text']}; see {row['file']}" if row["file"] else f"  {row['text']}")


def _summarize_repetition(place: LocalNode, rows: Sequence[Row]) -> Iterator[str]:
    repeated = sum(row["repeated"] for row in rows)
    if repeated:
        yield f"Repeated {repeated}."
    if left := len(rows) - repeated:
        again = "watchword rejoin --compare"
        if place.host is None:
            again += f" --dir {place.node.directory}"
        yield f"{left} not repeated. To see the list again, run: {again}"
