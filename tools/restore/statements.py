"""Turns the JSON document of a recovery into the facts and the tasks of its report. It is pure.

Each question has one function, which chooses one answer from all that is known. So no two statements can disagree.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final, TypeAlias

from tools.restore.report_form import Task
from tools.restore.result_document import LISTED_MAX, format_counts
from tools.times import duration, moment
from watchword import plurals
from watchword.errors import one_line

Document: TypeAlias = dict[str, Any]
ChangeRow: TypeAlias = dict[str, Any]

MANUAL: Final = "docs/restore.md#after-the-restore"
ADDITIONS_SHOWN_MAX: Final = 3
# The kinds of changes that one command repeats. Names stay placeholders, since later data may be forged.
COMMANDS_BY_KIND: Final = {
    "user_disabled": "watchword user disable USER",
    "user_deleted": "watchword user delete USER",
    "user_blocked": "watchword user block USER",
    "phone_lost": "watchword user lost USER",
    "token_deleted": "watchword token delete --final TOKEN_ID",
    "token_disabled": "watchword token disable TOKEN_ID",
    "token_unassigned": "watchword token unassign SERIAL",
    "client_revoked": "watchword client revoke NAME",
    "api_key_revoked": "watchword api-key revoke NAME",
}


# Facts


def describe_data(document: Document) -> Iterator[str]:
    """Say what was recovered, and what was not."""
    point = moment(document["recovery_point"])
    age = duration(1000 * document["recovery_point_seconds"])
    yield f"Recovered: {format_counts(document['counts'])}, as of {point} ({age} ago)."
    yield f"Not recovered: {describe_loss(document)}"
    source = document["source"]
    yield f"Source: {source['file']}" + (" and its archive" if source["kind"] == "archive" else "")
    for problem in source["passed_over"]:
        yield f"Skipped: {problem}"
    yield from _list_unrecognized(source["unrecognized"])


def describe_loss(document: Document) -> str:
    """Say what is lost. The later data knows that best; without it, only the source can tell whether anything is."""
    if document["undone"] is not None:
        until = moment(document["compared_until"])
        count = len(list_changes(document))
        changes = f"{plurals.counted(count, 'change')} and the sign-ins" if count else "the sign-ins"
        return f"{changes} up to {until}, where the later data ends, and anything after that."
    if document["entries_lost"] is None:
        return "any later changes. There is no later state to list them from."
    if document["entries_lost"]:
        return "the later changes and sign-ins. There is no later state to list them from."
    if document["source"]["unrecognized"]:
        return "any later changes. No recognized file has some, but the files below may."
    return "any changes that never reached the source, which has no later data."


def describe_backups(document: Document) -> str:
    folder = document["backup_folder"]
    return f"Backups: the site file names {folder}." if folder else "Backups: the site file names no folder."


def _list_unrecognized(names: Sequence[str]) -> Iterator[str]:
    if names:
        yield f"These files were not recognized as backups or archive files ({len(names)}):"
    for name in names[:LISTED_MAX]:
        yield f"    {one_line(name)}"
    if len(names) > LISTED_MAX:
        yield f"    and {len(names) - LISTED_MAX} more; --json has all"


# Changes to repeat


def list_changes(document: Document) -> list[ChangeRow]:
    """List the undone changes, except for removed machines: the recovery's own `leave` and `join` look the same."""
    return [row for row in document["undone"] or () if row["kind"] != "machine_removed"]


def list_former_machines(document: Document) -> list[str]:
    """List the other machines whose former certificates are valid again, until they join or are removed."""
    names = {row["subject"] for row in document["undone"] or () if row["kind"] == "machine_removed"}
    return sorted(names - {document["name"]})


def group_by_user(rows: Iterable[ChangeRow]) -> list[str]:
    """Return one line for each user, followed by one for each other change."""
    texts_by_user = defaultdict[str, list[str]](list)
    for row in rows:
        texts_by_user[row.get("user", "")].append(_describe_change(row))
    of_site = texts_by_user.pop("", [])
    return [*(f"{user}: {'; '.join(texts)}" for user, texts in sorted(texts_by_user.items())), *of_site]


def _describe_change(row: ChangeRow) -> str:
    text: str = row["text"].replace("on the old side", "in the later data")
    return f"{text} [may be forged]" if row["may_be_forged"] else text


def list_change_tasks(document: Document, file: str | None = None) -> Iterator[Task]:
    """Ask for the undone changes. With a `file` that lists them all, many additions are only counted."""
    if document["undone"] is None:
        yield Task("Repeat any later changes that your own records show, above all where access was ended.")
        return
    rows = list_changes(document)
    additions = [row for row in rows if row.get("is_addition")]
    others = [row for row in rows if not row.get("is_addition")]
    if others:
        kinds = {row["kind"] for row in others}
        yield Task(
            "Repeat these changes. Until then, access that they ended works again:",
            items=group_by_user(others),
            commands=[command for kind, command in COMMANDS_BY_KIND.items() if kind in kinds],
        )
    if file is not None and len(additions) > ADDITIONS_SHOWN_MAX:
        yield Task(f"Add the {len(additions):,} later users and devices again that {file} lists.")
    elif additions:
        yield Task("Add these users and devices again:", items=group_by_user(additions))
    if machines := list_former_machines(document):
        yield Task(
            f"These machines had left or were removed, and their certificates are valid again: {', '.join(machines)}."
            " Remove each one that won't join:",
            commands=["watchword machine remove NAME"],
        )


# Codes


def list_code_tasks(document: Document) -> Iterator[Task]:
    """Say what users will notice, and which tokens need more than that."""
    if effects := list(describe_codes(document)):
        yield Task(f"Tell your users. {' '.join(effects)}")
    if migrated := document["migrated"]:
        yield Task("The data is from an earlier release. Review what was changed to make it safe:", items=migrated)
    if closed_tokens := document["closed_tokens"]:
        yield Task(
            "Replace these time-based tokens, which were last used at a time that this clock has not reached:",
            items=[f"{row['user']}: {row['token']}" for row in closed_tokens],
        )


def describe_codes(document: Document) -> Iterator[str]:
    if document["totp_from"]:
        yield f"Time-based tokens accept codes again from {moment(document['totp_from'])} on."
    if tokens := len(document["hotp_tokens"]):
        yield (
            f"Counter-based tokens ({tokens:,}) skip {document['counter_jump']} codes: press the button five times"
            " after each rejection."
        )
    one_time_codes = []
    if users := len(document["recovery_codes"]):
        one_time_codes.append(f"recovery codes ({plurals.counted(users, 'user')})")
    if users := len(document["bypasses"]):
        one_time_codes.append(f"bypass codes ({plurals.counted(users, 'user')})")
    if one_time_codes:
        is_kept = document["one_time_codes"] == "kept"
        state = "STILL VALID, including those that were used since" if is_kept else "invalid"
        yield f"{' and '.join(one_time_codes).capitalize()} are {state}."


# The file with all details


def list_details(document: Document, address_changes: Sequence[str]) -> Iterator[str]:
    """List the lines of the file that has all that a report may shorten."""
    yield from describe_data(document)
    sections = {
        "Warnings": document["warnings"],
        "Changes to repeat": group_by_user(list_changes(document)),
        "Machines to remove if they won't join": list_former_machines(document),
        "If the machines have other names or IP addresses than before": address_changes,
        "Counter-based tokens that skip codes": [f"{row['user']}: {row['token']}" for row in document["hotp_tokens"]],
        "Users who had recovery codes": [row["user"] for row in document["recovery_codes"]],
        "Users who had a bypass code": [row["user"] for row in document["bypasses"]],
    }
    for heading, rows in sections.items():
        if rows:
            yield ""
            yield f"{heading}:"
        for row in rows:
            yield f"- {one_line(row)}"
