"""Turns the JSON document of a recovery into the facts and the tasks of its report. It is pure.

Each question has one function, which chooses one answer from all that is known. So no two statements can disagree.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Any, Final

from tools.output import indent_sentence
from tools.restore.report_form import Task
from tools.restore.result_document import LISTED_MAX, format_counts
from tools.restore.revocation_counts import CALLERS_SHOWN_MAX, Row, count_by_caller, describe_row
from tools.times import duration, moment
from watchword import plurals
from watchword.errors import one_line

type Document = dict[str, Any]
type ChangeRow = dict[str, Any]

MANUAL: Final = "docs/restore.md#after-the-restore"
ADDITIONS_SHOWN_MAX: Final = 3


# Facts


def describe_data(document: Document) -> Iterator[str]:
    """Say what was recovered, and what was not."""
    point = moment(document["recovery_point"])
    age = duration(1000 * document["recovery_point_seconds"])
    yield f"Recovered: {format_counts(document['counts'])}, as of {point} ({age} ago)."
    yield f"Not recovered: {describe_loss(document)}"
    source = document["source"]
    described = source["file"] + (" and its archive" if source["kind"] == "archive" else "")
    if document["continued_from"]:
        described += f", continued from {', '.join(document['continued_from'])}"
    yield f"Source: {described}"
    for problem in source["passed_over"]:
        yield f"Skipped: {problem}"
    yield from _list_unrecognized(source["unrecognized"])
    yield from describe_revocations(document)
    if document["stopped_at"] is not None:
        effect = "Time-based tokens work at once." if document["totp_wait_seconds"] == 0 else ""
        yield f"You have stated that the old site stopped at {moment(document['stopped_at'])}. {effect}".rstrip()


def describe_revocations(document: Document) -> Iterator[str]:
    """Count what stays in force and what is undone, and name the option that changes it."""
    kept = document["kept_revocations"]
    undone = document["undone_revocations"]
    yield from list_counts(
        "Later revocations in force (--undo-revocations-by CALLER[:KIND] undoes them):",
        [row for row in kept if not row["may_be_forged"]],
    )
    yield from list_counts(
        "Revocations that may be forged stay in force too, but deleted users and devices are only disabled:",
        [row for row in kept if row["may_be_forged"]],
    )
    yield from list_counts("Later revocations that are undone:", undone)


def list_counts(heading: str, rows: Sequence[Row]) -> Iterator[str]:
    counts = count_by_caller(rows)
    if counts:
        yield heading
    for caller, text in islice(counts.items(), CALLERS_SHOWN_MAX):
        yield from indent_sentence(one_line(f"{caller}: {text}"))
    if len(counts) > CALLERS_SHOWN_MAX:
        yield f"  and {len(counts) - CALLERS_SHOWN_MAX} more callers; --json has all"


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
    return "what never reached the source, which has no later data."


def describe_backups(document: Document) -> str:
    folder = document["backup_folder"]
    if document.get("inherited_backups"):
        return f"Backups: as on the former node, with the options in {document['inherited_backups']}."
    return f"Backups: the site file names {folder}." if folder else "Backups: the site file names no folder."


def _list_unrecognized(names: Sequence[str]) -> Iterator[str]:
    if names:
        yield f"These files were not recognized as backups or archive files ({len(names)}):"
    for name in names[:LISTED_MAX]:
        yield f"    {one_line(name)}"
    if len(names) > LISTED_MAX:
        yield f"    and {len(names) - LISTED_MAX} more; --json has all"


# Undone changes


def list_changes(document: Document) -> list[ChangeRow]:
    """List the undone changes, except for removed machines: the recovery's own `leave` and `join` look the same."""
    return [row for row in document["undone"] or () if row["kind"] != "machine_removed"]


def list_former_machines(document: Document) -> list[str]:
    """List the other machines whose former certificates are valid again, until they join or are removed."""
    names = {row["subject"] for row in document["undone"] or () if row["kind"] == "machine_removed"}
    return sorted(names - {document["name"]})


def group_by_user(rows: Iterable[ChangeRow]) -> list[str]:
    """Return one line for each change of the site, followed by one for each user."""
    texts_by_user = defaultdict[str, list[str]](list)
    for row in rows:
        texts_by_user[row.get("user", "")].append(_describe_change(row))
    of_site = texts_by_user.pop("", [])
    return [*of_site, *(f"{user}: {'; '.join(texts)}" for user, texts in sorted(texts_by_user.items()))]


def _describe_change(row: ChangeRow) -> str:
    text: str = row["text"].replace("on the old side", "in the later data")
    return f"{text} [may be forged]" if row["may_be_forged"] else text


def _shorten(lines: Sequence[str], file: str | None) -> list[str]:
    if file is None or len(lines) <= LISTED_MAX:
        return list(lines)
    return [*lines[:LISTED_MAX], f"and {len(lines) - LISTED_MAX:,} more; {file} lists all"]


def list_change_tasks(document: Document, file: str | None = None) -> Iterator[Task]:
    """Name the undone changes that the operator may want again. With a `file` that lists all, lists are short."""
    if document["undone"] is None:
        yield Task("Repeat any later changes that your own records show, above all revocations.")
        return
    if doubtful := [describe_row(row) for row in document["undone_revocations"] if row["may_be_forged"]]:
        yield Task("These revocations are not in force. Repeat those that are genuine:", items=_shorten(doubtful, file))
    rows = [row for row in list_changes(document) if not row["callers"]]
    additions = [row for row in rows if row["is_addition"]]
    if others := [row for row in rows if not row["is_addition"]]:
        text = "These later changes are undone. Make those that you still want again:"
        yield Task(text, items=_shorten(group_by_user(others), file))
    if file is not None and len(additions) > ADDITIONS_SHOWN_MAX:
        yield Task(f"Add the {len(additions):,} later users and devices again that {file} lists.")
    elif additions:
        yield Task("Add these users and devices again:", items=_shorten(group_by_user(additions), file))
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


def describe_skipped_codes(document: Document) -> str:
    """A token that was not used since an earlier recovery still has that one's jump ahead of it."""
    if document["skipped_codes"] > document["counter_jump"]:
        return f"up to {document['skipped_codes']} codes"
    return f"{document['counter_jump']} codes"


def describe_codes(document: Document) -> Iterator[str]:
    if document["totp_wait_seconds"]:
        yield f"Time-based tokens accept codes again from {moment(document['totp_from'])} on."
    if tokens := len(document["hotp_tokens"]):
        yield (
            f"Counter-based tokens ({tokens:,}) skip {describe_skipped_codes(document)}: press the button five times"
            " after each rejection."
        )
    one_time_codes = []
    if users := len(document["recovery_codes"]):
        one_time_codes.append(f"recovery codes ({plurals.counted(users, 'user')})")
    if users := len(document["bypasses"]):
        one_time_codes.append(f"bypass codes ({plurals.counted(users, 'user')})")
    if one_time_codes:
        is_kept = document["one_time_codes"] == "kept"
        state = "STILL VALID, unless later data shows them as used or revoked" if is_kept else "invalid"
        yield f"{' and '.join(one_time_codes).capitalize()} are {state}."


# The file with all details


def list_details(document: Document, address_changes: Sequence[str]) -> Iterator[str]:
    """List the lines of the file that has all that a report may shorten."""
    yield from describe_data(document)
    sections = {
        "Warnings": document["warnings"],
        "Revocations that stay in force": [*map(describe_row, document["kept_revocations"])],
        "Undone revocations": [*map(describe_row, document["undone_revocations"])],
        "Revocations of other histories, which are not in force": [*map(describe_row, document["offered_revocations"])],
        "Other undone changes": group_by_user(row for row in list_changes(document) if not row["callers"]),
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
