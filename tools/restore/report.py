"""The report of `watchword restore`: what was lost, which codes became invalid, and what to do next."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import groupby
from operator import itemgetter
from typing import Any

from agent.machine.service import join_line, start_command
from cluster.node.bootstrap import CONFIGURATION_FILE
from cluster.node.certificates.checks import fingerprint
from cluster.node.restore.plan import Plan
from cluster.node.restore.restored_node import KEK_FILE, PROFILE_FILE, Restoration
from cluster.node.restore.state_copy import Recovered
from cluster.services.site.node_names import file_with_names, site_names_in
from cluster.state.apply import State
from cluster.state.clients import reads as client_reads
from cluster.state.clients.reads import operators
from cluster.state.tokens.records import TOKENS
from cluster.state.users import reads as user_reads
from frontends.site import reading
from tools.output import Output, command_line, program
from tools.restore.addresses import site_file_of
from tools.restore.differences import Change
from tools.restore.later_histories import HistoryEnd
from tools.restore.site_folder import folder_of
from tools.times import duration, moment
from watchword.errors import one_line

LISTED_MAX = 20
NOT_FENCED = "A restore does not stop former nodes that still run: stop them, or use `watchword failover` instead."


def document_of(
    recovered: Recovered, plan: Plan, made: Restoration, now_ms: int, ends: Sequence[HistoryEnd] = ()
) -> dict[str, Any]:
    """The report for --json, which docs/backup-reference.md describes."""
    closed, at = made.closed, recovered.state.position
    lost_s = max(0, now_ms - at.stamp_ms) // 1000
    return {
        "cluster_id": made.identity.cluster_id,
        "incarnation": made.identity.incarnation_counter,
        "incarnation_id": made.identity.incarnation_id,
        "name": plan.node.name,
        "member_id": made.member_id,
        "config": str(plan.directory / CONFIGURATION_FILE),
        "profile": str(plan.directory / PROFILE_FILE) if plan.operator else None,
        "kek": str(plan.directory / KEK_FILE) if plan.writes_kek else plan.kek_spec,
        "source": {
            "kind": recovered.kind,
            "file": recovered.file,
            "passed_over": list(recovered.passed_over),
            "unrecognized": list(recovered.unrecognized),
        },
        "index": at.index,
        "term": at.term,
        "recovery_point": at.stamp_ms,
        "recovery_point_seconds": lost_s,
        "entries_lost": recovered.entries_left_out,
        "users": user_reads.user_count(made.state),
        "counts": _counts(made.state),
        "counter_jump": closed.counter_jump,
        "hotp_tokens": [{"user": user, "token": token} for user, token in closed.jumped],
        "totp_from": closed.totp_from_ms,
        "closed_tokens": [{"user": user, "token": token} for user, token in closed.shut],
        "recovery_codes": [{"user": user, "codes": codes} for user, codes in closed.recovery_codes],
        "bypasses": [{"user": user, "until": until_ms} for user, until_ms in closed.bypasses],
        "one_time_codes": "kept" if plan.options.keep_one_time_codes else "closed",
        "former_nodes": closed.former_members,
        "invitations": closed.invitations,
        "leases": closed.leases,
        "operators": sorted(operators(made.state)),
        "root_sha256": fingerprint(client_reads.issuing_key(made.state).root_certificate),
        "backup_folder": str(folder) if (folder := folder_of(made.state)) else None,
        **_undone(ends),
    }


def _counts(state: State) -> dict[str, int]:
    applications = {}
    with suppress(reading.SiteError):  # an intruder may have stored any site file
        applications = reading.parsed(site_file_of(state)).get("applications", {})
    count = len(applications) if isinstance(applications, dict) else 0
    return {"users": user_reads.user_count(state), "tokens": state.count(TOKENS), "applications": count}


def counted(counts: dict[str, int]) -> str:
    return ", ".join(f"{count:,} {what.removesuffix('s') if count == 1 else what}" for what, count in counts.items())


def _undone(ends: Sequence[HistoryEnd]) -> dict[str, Any]:
    """Each change of the later histories once, and as proven if any proves it. Both values are None without any."""
    if not ends:
        return {"undone": None, "compared_until": None}
    rows: dict[Change, dict[str, Any]] = {}
    for end in sorted(ends, key=lambda each: not each.is_proven):
        for each in end.undone:
            rows.setdefault(each, each._asdict() | {"incarnation": end.incarnation, "may_be_forged": not end.is_proven})
    return {"undone": [*rows.values()], "compared_until": max(each.stamp_ms for each in ends)}


def _undone_lines(document: dict[str, Any]) -> Iterable[str]:
    """This list is never shortened, because the command can't be repeated to see the rest."""
    if document["undone"] is None:
        yield "There is no later state to compare with, so the changes that are undone can't be listed."
    elif document["undone"]:
        yield f"The later data, as of {moment(document['compared_until'])}, differs from the restored data."
        yield "These changes are undone; repeat those that must hold:"
        for (number, may_be_forged), rows in groupby(document["undone"], itemgetter("incarnation", "may_be_forged")):
            yield f"  In incarnation {number}:"
            for each in rows:
                text = one_line(each["text"]).replace("on the old side", "in the later data")
                yield f"    {text}{' [may be forged]' * may_be_forged}"
        if any(each["kind"] == "machine_removed" for each in document["undone"]):
            yield "Don't remove this machine, or those that will join it. Their former certificates end when they join."
    else:
        yield f"No change up to {moment(document['compared_until'])} is undone, apart from sign-ins."
    yield "Whatever was revoked, disabled or deleted later is valid again: repeat it."


def summary_of(document: dict[str, Any], recovered: Recovered, *, with_recovery_key: bool = False) -> list[str]:
    """What was restored, lost and closed."""
    return [
        f"{document['name']} is the first node of the restored cluster,",
        f"with {counted(document['counts'])}, from {recovered.file}.",
        "",
        *(_authenticity_check(document) if with_recovery_key else ()),
        *_effects(document, recovered),
    ]


def dry_run_lines(document: dict[str, Any], recovered: Recovered) -> list[str]:
    return [
        (f"A restore would bring back {counted(document['counts'])}, from {recovered.file}. It would report:"),
        "",
        *_effects(document, recovered),
        "",
        "This was a dry run, so nothing was changed.",
    ]


def print_warnings(document: dict[str, Any], output: Output) -> None:
    """Call it last, so that the warnings stay on the screen."""
    sys.stdout.flush()
    for each in document["warnings"]:
        output.note(f"warning: {each}")


def _effects(document: dict[str, Any], recovered: Recovered) -> list[str]:
    return [
        *_describe_losses(document, recovered),
        *(f"Skipped: {problem}" for problem in recovered.passed_over),
        *_unrecognized(recovered.unrecognized),
        f"The restored site will write its backups to {document['backup_folder']}."
        if document["backup_folder"]
        else "The restored site file names no backup folder.",
        "",
        *closed_lines(document),
        *_undone_lines(document),
    ]


def lines_of(document: dict[str, Any], recovered: Recovered, plan: Plan, *, with_recovery_key: bool) -> list[str]:
    """The report as lines."""
    return [
        *summary_of(document, recovered, with_recovery_key=with_recovery_key),
        "",
        "Start it:",
        f"    {_start(plan, document['config'])}",
        "Then add the other machines, each with an empty directory; the former nodes are refused. Print a token here:",
        f"    {program()} node invite",
        "Then enter the token on that machine:",
        f"    {join_line()}",
        *_further_hosts(plan, recovered),
        *(() if plan.tables else ["Nothing is backed up until an agent runs, or the node has a table [backups]."]),
        f"Clients keep their certificates; {plan.node.client} must be among their endpoints. Operators:"
        f" {', '.join(document['operators']) or 'none'}"
        + (f"; a new profile is {document['profile']}" if document["profile"] else ""),
        NOT_FENCED,
    ]


def _start(plan: Plan, config: str) -> str:
    if plan.tables:  # only a development cluster has any
        return command_line("up", "--dir", str(plan.directory.parent))
    return start_command(plan.kek_spec) or command_line("serve", "--config", config)


def _further_hosts(plan: Plan, recovered: Recovered) -> Iterable[str]:
    """Yield a reminder, since a backup lacks the names that were given with --host."""
    if not plan.node.further_hosts and not site_names_in(file_with_names(recovered.state)):
        yield (
            "If clients use a load balancer, they refuse this node until its name is in nodes.certificate_names of the"
            " site file: see docs/load-balancer.md."
        )


def _authenticity_check(document: dict[str, Any]) -> Iterable[str]:
    """Yield instructions for a manual check, since the public recovery key is enough to forge a backup."""
    yield "A recovery key does not prove who made the backup. Before you start the node, check a client's ca.pem: its"
    yield f"SHA-256 must be {document['root_sha256']}"
    yield "    openssl x509 -in ca.pem -noout -fingerprint -sha256"
    yield ""


def _describe_losses(document: dict[str, Any], recovered: Recovered) -> Iterable[str]:
    point, age = moment(document["recovery_point"]), duration(1000 * document["recovery_point_seconds"])
    yield f"Recovery point: {point}, {age} before now."
    left_out = document["entries_lost"]
    if left_out is None:
        yield "All later changes are lost; a single backup does not show how many."
    elif left_out:
        until = f", up to {moment(recovered.newest_stamp_ms)}" if recovered.newest_stamp_ms else ""
        yield f"Lost: the later changes and sign-ins{until}."
    elif recovered.unrecognized:
        yield "No recognized file has later data, but the files below may have some."
    else:
        yield "The source has no later data. What other nodes accepted after that is lost."


def _unrecognized(names: Sequence[str]) -> Iterable[str]:
    if names:
        yield f"These files were not recognized as backups or archive files ({len(names)}):"
        yield from (f"    {one_line(each)}" for each in names[:LISTED_MAX])
    if len(names) > LISTED_MAX:
        yield f"    and {len(names) - LISTED_MAX} more; --json has all"


def closed_lines(document: dict[str, Any]) -> Iterable[str]:
    """List the affected tokens and codes, each list with a heading and at most LISTED_MAX rows."""
    if document["totp_from"]:
        yield f"Time-based tokens accept codes again from {moment(document['totp_from'])} on."
    kept = document["one_time_codes"] == "kept"
    still_valid = "are STILL VALID, including those that were used since"
    tokens = [(row["user"], row["token"]) for row in document["hotp_tokens"]]
    yield from _listed(
        f"These counter-based tokens skip {document['counter_jump']} codes. If one is rejected, press its button five"
        " times and try again, or run `watchword token resync TOKEN_ID CODE1 CODE2`",
        tokens,
    )
    tokens = [(row["user"], row["token"]) for row in document["closed_tokens"]]
    yield from _listed(
        "These time-based tokens were last used at a time that this clock has not reached. Replace them", tokens
    )
    codes = [(row["user"], f"{row['codes']} codes") for row in document["recovery_codes"]]
    closed = "are invalid. Print new ones with `watchword token recovery`"
    yield from _listed(f"These users' recovery codes {still_valid if kept else closed}", codes)
    bypasses = [(row["user"], f"until {moment(row['until'])}") for row in document["bypasses"]]
    yield from _listed(f"These bypasses {still_valid if kept else 'are invalid'}", bypasses)


def _listed(what: str, rows: Sequence[tuple[str, str]]) -> Iterable[str]:
    if rows:
        yield f"{what} ({len(rows)}):"
        yield from (f"    {one_line(user)}\t{detail}" for user, detail in rows[:LISTED_MAX])
    if len(rows) > LISTED_MAX:
        yield f"    and {len(rows) - LISTED_MAX} more; --json has all"
