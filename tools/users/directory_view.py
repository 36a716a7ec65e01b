"""Formats the results of `watchword directory …` as JSON and as text."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from connectors.directory.run_state import Memory
from connectors.directory.users import Problem, UserDetails
from tools.output import ExitCode, indent_sentence
from tools.session import Session
from tools.times import moment
from watchword.plurals import counted

if TYPE_CHECKING:
    from connectors.directory.explaining import Account, Explanation
    from connectors.directory.plan import Change
    from connectors.directory.preview import Preview
    from connectors.directory.run import Comparison

SHOWN_MAX = 20
_STATES = {True: "", False: "  (disabled)", None: "  (state unknown)"}
TROUBLES = {
    "no_id": "is skipped, since it has no entryUUID (Active Directory: objectGUID)",
    "new_id": "has an entry with a new id, and is treated as a different user, without the tokens and the PIN",
    "hidden_state": "is neither added nor enabled, since the account can't read userAccountControl and accountExpires",
    "hidden_members": "keeps its last members, since the account can't read all members and nested groups",
    "missing_group": "is not found, so the users that it selected stay; correct the item",
    "no_name": "has no name",
    "name_taken": "has the same name as another entry",
    "no_number": "has no valid phone number in",
    "no_address": "has no valid email address in",
    "many_groups": "has only the first group, since the combined group names are too long",
    "marked": "may sign in, although the entry is marked as disabled or expired in",
    "no_person": "is in a group, but is skipped, since its objectClass is not that of a user",
    "no_members": "is a dynamic group, and the server lists no members of it",
    "other_domain": "is skipped, since it belongs to another domain or forest; it is a member of",
    "well_known": "has a member such as Authenticated Users, which counts as nobody; add Domain Users instead",
    "nowhere": "is in no entry; correct it, or let the account read it:",
    "refused": "is refused by the cluster:",
    "stays": "has left the directory, and is still enabled in the cluster",
    "unwatched": "are not checked for disabled accounts:",
}
_IN_DIRECTORY = {True: "enabled", False: "disabled or expired", None: "its state can't be read"}
_RESULTS = {
    "selected": "selects this user",
    "selected_disabled": "selects this user, but has enabled = false",
    "outside_base": "the entry is outside its base or scope",
    "filter": "the entry does not match its filter",
    "groups": "the user is in none of its groups",
    "hidden": "unknown, since the members of a group can't be read",
}


def details_document(person: UserDetails) -> dict[str, Any]:
    return {name: value for name, value in asdict(person).items() if value is not None}


def problems_document(problems: Iterable[Problem]) -> list[dict[str, str]]:
    return [{"who": each.who, "trouble": each.trouble.value, "where": each.where} for each in problems]


def problem_lines(problems: list[dict[str, str]], count: int) -> list[str]:
    if not count:
        return []
    lines = [f"problems ({count}):"]
    for problem in problems[:SHOWN_MAX]:  # a connector of a later release may know more troubles
        lines += indent_sentence(
            f"{problem['who']}: {TROUBLES.get(problem['trouble'], problem['trouble'])} {problem['where']}".rstrip()
        )
    return [*lines, *(["  …"] if count > SHOWN_MAX else [])]


def failed_servers_document(failed: Iterable[tuple[str, str]]) -> list[dict[str, str]]:
    return [{"server": server, "problem": problem} for server, problem in failed]


def failed_server_lines(failed: list[dict[str, str]]) -> list[str]:
    return [f"warning: {each['server']} failed: {each['problem']}" for each in failed]


def checked_document(checked: Preview) -> dict[str, Any]:
    return {
        "server": checked.server,
        "items": [
            {
                "name": item.name,
                "entries": item.entries,
                "people": item.people,
                "sample": [{"user_id": each.user_id, "person": details_document(each.person)} for each in item.sample],
            }
            for item in checked.items
        ],
        "problems": problems_document(checked.problems),
        "failed_servers": failed_servers_document(checked.failed_servers),
    }


def checked_lines(checked: Preview) -> list[str]:
    lines = [f"{checked.server} answers, and accepts the account"]
    lines += failed_server_lines(failed_servers_document(checked.failed_servers))
    for item in checked.items:
        lines.append(f"{item.name}: {counted(item.people, 'user')}")
        for sampled in item.sample:
            person = sampled.person
            known = [
                sampled.user_id,
                person.display_name,
                person.phone,
                person.backup_phone,
                person.mail,
                person.language,
            ]
            lines.append("  " + "  ".join(text for text in known if text) + _STATES[person.enabled])
    return [*lines, *problem_lines(problems_document(checked.problems), len(checked.problems))]


def print_comparison(
    session: Session, compared: Comparison, *, done: bool, unmatched: list[str] | None = None
) -> ExitCode:
    """Print what was changed, or would be; the exit code tells whether an approval is needed."""
    waiting = compared.waiting
    changes = [
        {
            "action": each.action.value,
            "user_id": each.user_id,
            "fields": sorted((*details_document(each.person), *_id_of(each))),
        }
        for each in compared.changes
    ]
    document = {
        "full": compared.full,
        "people": compared.people,
        "changes": changes,
        "departures": len(compared.departures),
        "run": waiting.run if waiting else None,
        "problems": problems_document(compared.problems),
        **({} if done else {"unmatched": unmatched}),
    }
    counts = Counter(map(_verb, compared.changes))
    summary = ", ".join(f"{action} {number}" for action, number in counts.items()) or "nothing to change"
    lines = [
        f"{counted(compared.people, 'user')} compared: {summary}" if compared.full else f"Since the last run: {summary}"
    ]
    if not done or waiting:
        lines += map(_change_line, compared.changes[:SHOWN_MAX])
        lines += ["  …"] if len(changes) > SHOWN_MAX else []
    lines += problem_lines(problems_document(compared.problems), len(compared.problems))
    if unmatched:
        lines.append(f"unmatched users, who are neither synchronized nor local: {len(unmatched)}")
        lines += [f"  {each}" for each in unmatched[:SHOWN_MAX]] + (["  …"] if len(unmatched) > SHOWN_MAX else [])
        lines.append("delete those who have left; if one has no account: watchword user local USER")
    if waiting:
        unchanged = "only disabled accounts take effect" if compared.disabled_accounts else "nothing was changed"
        lines.append(
            f"removal is due for {counted(compared.put_off, 'user')} who left long ago, "
            f"more than the {compared.allowed} "
            "allowed: only these removals wait"
            if compared.put_off
            else f"{counted(waiting.departures, 'user')} would be disabled or removed, or lose a phone number, more"
            f" than the {compared.allowed} allowed: {unchanged}"
        )
        lines += _describe_replaced_entries(compared.replaced)
        lines.append(
            f"to approve: watchword directory approve {waiting.run}"
            if done
            else "`directory sync` will need an approval"
        )
    session.output.answer(document, *lines)
    return ExitCode.REJECTED if waiting else ExitCode.OK


def _describe_replaced_entries(count: int) -> list[str]:
    if not count:
        return []
    return [
        f"{count} of them have entries with new ids, and would lose their tokens",
        "if the directory was moved, don't approve, but see: watchword directory plan --same-people",
    ]


def _id_of(change: Change) -> tuple[str, ...]:
    """Return "id" as a changed field if the entry's ID changes."""
    return ("id",) if change.former_id else ()


def _verb(change: Change) -> str:
    """Name the action. An account that was disabled in the directory is shown like one that has left it."""
    return "disable" if change.action.value == "change" and change.person.enabled is False else change.action.value


def _change_line(change: Change) -> str:
    names = (
        "disabled" if name == "enabled" and not value else name
        for name, value in details_document(change.person).items()
    )
    return f"  {_verb(change)}\t{change.user_id}\t{' '.join(sorted((*names, *_id_of(change))))}"


def status_document(memory: Memory, approved: str, *, running: bool) -> dict[str, Any]:
    waiting = memory.waiting
    return {
        "ended_ms": memory.ended_ms,
        "full_ms": memory.full_ms,
        "people": memory.people,
        "done": memory.done,
        "changes": memory.changes,
        "running": running,
        "run": waiting.run if waiting and waiting.run != approved else None,
        "departures": waiting.departures if waiting else 0,
        "replaced": memory.replaced if waiting else 0,
        "error": memory.error,
        "failed_servers": failed_servers_document(memory.failed_servers),
        "texts_elsewhere": memory.texts_elsewhere,
        "problem_count": memory.problems,
        "problems": [{"who": each.who, "trouble": each.trouble, "where": each.where} for each in memory.told],
    }


def status_lines(document: dict[str, Any]) -> list[str]:
    ended = moment(document["ended_ms"]) or "never"
    lines = [f"last run: {ended}; last full comparison: {moment(document['full_ms']) or 'never'}"]
    lines.append(f"{counted(document['people'], 'user')}; {document['done']} of {document['changes']} changes made")
    if document["running"]:
        lines.append("a run is in progress")
    if document["error"]:
        lines.append(f"the last run failed: {document['error']}")
    lines += failed_server_lines(document["failed_servers"])
    if document["texts_elsewhere"]:
        users = counted(document["texts_elsewhere"], "user")
        lines.append(f"text messages for {users} don't go to the number in `mobile`")
        lines.append("  to change that: watchword settings set mobile_first on")
        lines.append("  if attributes.phones is set, put mobile first there instead")
    if document["run"]:
        lines.append(
            f"run {document['run']} needs an approval: it would disable or remove"
            f" {counted(document['departures'], 'user')}, or their phone numbers"
        )
        lines += _describe_replaced_entries(document["replaced"])
        lines.append(f"to approve: watchword directory approve {document['run']}")
    for disconnect in document.get("disconnects", ()):
        lines.append(f"{counted(disconnect['users'], 'user')} lost access to {disconnect['application']}")
        lines.append(f"to disconnect them: watchword directory approve {disconnect['run']}")
    return [*lines, *problem_lines(document["problems"], document["problem_count"])]


def print_explanation(session: Session, explained: Explanation) -> ExitCode:
    accounts = [*map(_account_document, explained.accounts)]
    lines = [] if accounts else ["The directory has no user with this name, or Watchword's account can't read it."]
    for account in accounts:
        lines += [
            f"{account['user_id']} ({account['entry']})",
            f"  in the directory: {_IN_DIRECTORY[account['enabled']]}",
        ]
        for item in account["items"]:
            lines += indent_sentence(f"item {item['name']}: {_RESULTS[item['result']]}")
        lines.append(f"  in Watchword: {account['in_cluster'].replace('missing', 'not synchronized')}")
        if account["overrides"]:
            lines += indent_sentence(f"set by an operator, and not synchronized: {', '.join(account['overrides'])}")
        lines.append(f"  next run: {account['next'] or 'no change'}")
        lines += problem_lines(account["problems"], len(account["problems"]))
    if explained.needs_approval:
        lines.append("The next run needs an approval; see `watchword directory status`.")
    if explained.error:
        lines.append(f"The next run would fail: {explained.error}")
    document = {"accounts": accounts, "needs_approval": explained.needs_approval, "error": explained.error}
    session.output.answer(document, *lines)
    return ExitCode.OK if any(each["in_cluster"] == "enabled" for each in accounts) else ExitCode.REJECTED


def _account_document(account: Account) -> dict[str, Any]:
    known = account.known
    state = "missing"
    if known is not None:
        state = "enabled" if known.person.enabled else "departed" if known.left_ms else "disabled"
    return {
        "entry": account.entry.name,
        "user_id": account.user_id,
        "enabled": account.entry.enabled,
        "items": [{"name": name, "result": result} for name, result in account.results],
        "in_cluster": state,
        "overrides": sorted(known.overrides) if known else [],
        "next": _verb(account.change) if account.change else None,
        "problems": problems_document(account.problems),
    }
