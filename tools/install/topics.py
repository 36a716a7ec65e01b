"""The topics of `setup`: their order, their summary, and how an answer is taken back."""

import copy
import textwrap
from collections.abc import Awaitable, Callable
from contextlib import nullcontext
from dataclasses import dataclass
from typing import Final

from agent.machine.host import Host
from tools.install import ask_directory, ask_mail, ask_services
from tools.install import draft as drafts
from tools.install.ask_services import GATEWAY
from tools.install.dialog import Dialog
from tools.install.draft import Draft

CONTINUE: Final = "Press Enter to continue, or type new to start over"
CONFIRM: Final = "Press Enter to create the cluster, or type a number to change it"


def _web(draft: Draft) -> list[str]:
    web = draft.tables["web"]
    certificate = "ACME" if "acme" in web else "own" if "key" in web else "temporary"
    return [
        web["address"],
        draft.tables.get("organization", {}).get("name", ""),
        f"{certificate} certificate",
        *(f"load balancer {each}" for each in web.get("proxies", ())),
        *(f"floating address {each}" for each in web.get("floating_addresses", ())),
        f"{draft.host} is the {'only machine' if draft.machines == 1 else f'first of {draft.machines} machines'}",
    ]


def _directory(draft: Draft) -> list[str]:
    if not (table := draft.tables.get("directory")):
        return []
    return [
        *table["servers"],
        f"account {table['bind_name']}",
        f"group {table['items'][0]['groups'][0]}",
        *["users can change expired passwords"] * table.get("change_passwords", False),
    ]


def _mail(draft: Draft) -> list[str]:
    if not (table := draft.tables.get("mail")):
        return []
    server = table["server"]
    welcomes = any(each.get("mail") for each in draft.tables.get("directory", {}).get("items", ()))
    return [
        f"{server['host']}:{server['port']}{' without TLS' * ('allow_plain' in server)}",
        f"from {table['sender']}",
        f"alerts to {draft.tables['alerts']['to'][0]}" if "alerts" in draft.tables else "no alerts",
        "welcome emails now" if welcomes else "no welcome emails",
    ]


@dataclass(frozen=True, slots=True)
class Topic:
    """`summary` describes the answers, and is empty if the topic was skipped. `tables` are those that it adds."""

    heading: str
    ask: Callable[[Dialog, Draft, Host], Awaitable[None]]
    summary: Callable[[Draft], list[str]]
    tables: tuple[str, ...] = ()


TOPICS: Final = {
    "web": Topic("The portal and the console", ask_services.ask_web, _web),
    "directory": Topic("Your directory", ask_directory.ask_directory, _directory, ("directory",)),
    "mail": Topic("Email", ask_mail.ask_mail, _mail, ("mail", "alerts")),
    "gateway": Topic(
        "The first gateway",
        ask_services.ask_gateway,
        lambda draft: draft.tables.get("applications", {}).get(GATEWAY, {}).get("addresses", []),
        ("applications",),
    ),
    "backups": Topic(
        "Backups",
        ask_services.ask_backups,
        lambda draft: [draft.tables.get("backups", {}).get("directory", "")],
        ("backups",),
    ),
    "administrator": Topic("The administrator", ask_directory.ask_administrator, lambda draft: [draft.administrator]),
}


def resume_draft(dialog: Dialog, draft: Draft, host: Host) -> Draft:
    """The answers of an interrupted setup, or a new draft if the user starts over before the cluster exists."""
    if not draft.done:
        return draft
    if host.is_member or not dialog.is_asking:
        dialog.say("Continuing the interrupted setup.")
        return draft
    _summarize(dialog, draft, "An interrupted setup has left these answers. You can change them at the end.")
    if not dialog.choice(CONTINUE, ["new"]):
        return draft
    drafts.discard(host)
    return Draft()


async def ask_all(dialog: Dialog, draft: Draft, host: Host) -> None:
    """Ask about the open topics, until the user confirms the summary."""
    numbered = {str(number): name for number, name in enumerate(TOPICS, 1)}
    while True:
        for number, name in numbered.items():
            if name not in draft.done:
                dialog.say(f"{number} of {len(TOPICS)}: {TOPICS[name].heading}")
                await ask_one(dialog, draft, host, name)
                if dialog.is_asking:  # a file may be corrected anywhere before the next run
                    drafts.save(host, draft)
        if host.is_member or not dialog.is_asking:
            return
        _summarize(dialog, draft, "Summary")
        if not (chosen := dialog.choice(CONFIRM, [*numbered])):
            return
        _reopen(draft, numbered[chosen])


async def ask_one(dialog: Dialog, draft: Draft, host: Host, name: str) -> None:
    """Ask about one topic. If it is skipped halfway, none of its answers stay."""
    before = copy.deepcopy(draft.tables)

    def skip() -> None:
        draft.tables = before
        dialog.say(f"Skipped. To add it later, run: watchword setup {name}")

    with nullcontext() if name == "web" else dialog.skippable(skip):
        await TOPICS[name].ask(dialog, draft, host)
    draft.done.append(name)


def _reopen(draft: Draft, name: str) -> None:
    """Take back a topic's answers, and those that depend on them."""
    draft.done.remove(name)
    for table in TOPICS[name].tables:
        draft.tables.pop(table, None)
    items = draft.tables.get("directory", {}).get("items", [])
    match name:
        case "directory":  # it checks the gateway's passwords, and has the administrator's account
            _reopen(draft, "gateway")
            _reopen(draft, "administrator")
        case "mail":
            for item in items:
                item.pop("mail", None)
        case "administrator":
            draft.administrator = ""
            del items[1:]  # the first item is the group


def _summarize(dialog: Dialog, draft: Draft, title: str) -> None:
    dialog.say("")
    dialog.say(title)
    for number, (name, topic) in enumerate(TOPICS.items(), 1):
        if name in draft.done:
            text = f"  {number}. {topic.heading}: {', '.join(filter(None, topic.summary(draft))) or 'skipped'}"
            for line in textwrap.wrap(text, 79, subsequent_indent=" " * 5, break_on_hyphens=False):
                dialog.say(line)
