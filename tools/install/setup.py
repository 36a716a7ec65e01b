"""`watchword setup`: asks, founds the cluster, starts its services, and says what to do next.

Nothing on the machine changes before the summary is confirmed, except for the folder for backups. Each later step looks
at what exists, so that the command continues when it is run again.
"""

import copy
from contextlib import suppress
from typing import Any, Final

from agent.machine.host import Host
from cluster.node.configuration.options import load_configuration
from frontends.site import reading, services, texts
from tools.cluster.services_view import services_of
from tools.cluster.settings import settings_document
from tools.install import draft as drafts
from tools.install import kits, nodes, starting, topics
from tools.install.ask_services import GATEWAY
from tools.install.dialog import Dialog
from tools.install.draft import Draft
from tools.output import ExitCode, Output
from tools.session import Session
from tools.site import changes, interruptions
from watchword.errors import AlreadyExists, FailedPrecondition, NotFound, Unavailable, WatchwordError
from watchword.internal_client import InternalClient
from watchword.v1.administration_pb2 import ROLE_OPERATOR

COMMAND: Final = "setup"
SYNC_S: Final = 60.0
ALONE: Final = (
    "With one machine, sign-ins stop while it is down. Keep its backups on a network share or off-site.",
    "To add a machine later, run: watchword machine code",
)


async def set_up(host: Host, dialog: Dialog, location: str = "") -> ExitCode:
    host.check_free_for(COMMAND)
    draft = drafts.load(host)
    if host.is_member:
        await _continue(host, draft)
    await starting.warn_of_time_service(dialog.output)
    draft = topics.resume_draft(dialog, draft, host)
    await topics.ask_all(dialog, draft, host)
    drafts.save(host, draft)
    if not host.is_member:
        dialog.say("Creating the cluster and starting its services.")
        node = nodes.plan_node(host, host.name(), draft.host, location)
        host.begin(COMMAND)
        nodes.create_first_node(host, node)
    await _start(host, draft, dialog.output)
    host.finish()
    drafts.discard(host)
    return ExitCode.OK


async def _continue(host: Host, draft: Draft) -> None:
    """If the cluster has a site already, that counts, and not the answers."""
    await starting.start_node(host, load_configuration(host.config).options.name)
    async with starting.client_of(host) as client:
        present = await client.get_site()
    if present.revision:
        draft.tables = reading.parse_site_file(present.file)
        draft.done = [each for each in topics.TOPICS if each != "administrator" or each in draft.done]


async def _start(host: Host, draft: Draft, output: Output) -> None:
    node = load_configuration(host.config)
    name = node.options.name
    await starting.start_node(host, name)
    starting.start_agent(host, node.client.host)
    async with starting.client_of(host) as client:
        await starting.wait_until_enrolled(host, client, name)
        kit = await kits.create(client, host, None)
        await _apply(client, draft, output, is_first=True)
        document, lines = await _results(client, draft, output)
        join = await starting.join_command(host, client, draft.machines - 1) if draft.machines > 1 else None
    document |= {"kit": str(kit.file), "passphrase": kit.passphrase, "join": join}
    output.answer(
        document,
        "",
        f"{name} is running.",
        "",
        *lines,
        *kit.lines(),
        "",
        *(starting.join_lines(join) if join else ALONE),
    )


async def _apply(client: InternalClient, draft: Draft, output: Output, *, is_first: bool) -> None:
    present = await client.get_site()
    found = await client.list_machines()
    text = present.file.decode()
    if not (is_first and present.revision):
        text = texts.with_tables(text, _with_recipient(draft.tables, found.kit.recipient))
        await changes.check_new_options(client, text)
        for name, value in draft.used_secrets().items():
            await changes.store_secret(client, name, value)
    tables = services.validate_site_file(text.encode())
    before = settings_document(await client.get_settings())
    wanted = interruptions.settings_for_new_address(reading.parse_site_file(present.file), tables, before)
    settings = changes.settings_to_change(wanted, tables, before)
    interruptions.warn_of_passkeys(tables, before | wanted, output)
    if settings.ListFields():
        await client.set_settings(settings)
    if text != present.file.decode() or any(each.report.problem for each in found.machines):
        await changes.activate(client, text, present.revision)
    await changes.wait_until_applied(client, output)


def _with_recipient(tables: dict[str, Any], recipient: str) -> dict[str, Any]:
    """The tables, with backups that the recovery kit opens even after the key-encryption key was replaced."""
    if "backups" not in tables or not recipient or recipient in (others := tables["backups"].get("recipients", [])):
        return tables
    return tables | {"backups": tables["backups"] | {"recipients": [*others, recipient]}}


async def _results(client: InternalClient, draft: Draft, output: Output) -> tuple[dict[str, Any], list[str]]:
    """Give the administrator a role. Returns what the administrator and the gateway need, for --json and as lines."""
    document: dict[str, Any] = {"administrator": None, "gateway": None}
    lines = []
    if draft.administrator:
        try:
            link = await _enroll(client, draft)
        except (FailedPrecondition, Unavailable) as error:
            output.note(f"warning: {draft.administrator} has no setup link yet: {error}")
        else:
            console = f"{draft.tables['web']['address']}/console"
            document["administrator"] = {"user_id": draft.administrator, "url": link, "console": console}
            if link:
                lines += [
                    f"Set up your sign-in method with this link, which is for {draft.administrator}:",
                    f"  {link}",
                ]
            lines += [f"The console is at {console}.", ""]
    if GATEWAY in draft.tables.get("applications", {}) and "gateway" in draft.done:
        running = [each for each in services_of(await client.list_machines()) if each["service"] == "radius"]
        servers = [each["addresses"][0] for each in running if each["addresses"]]
        secret = draft.secrets[GATEWAY].decode() if GATEWAY in draft.secrets else None
        document["gateway"] = {"name": GATEWAY, "servers": servers, "secret": secret}
        lines += [
            "Enter this at the gateway, and add each machine that joins as another server:",
            f"  RADIUS server:  {', '.join(servers)}",
            f"  Shared secret:  {secret or f'a new one from: watchword secret rotate {GATEWAY}'}",
            "",
        ]
    return document, lines


async def _enroll(client: InternalClient, draft: Draft) -> str | None:
    """Make the administrator an operator, and return the setup link; None for a user who has a method."""
    user = draft.administrator

    async def exists() -> bool:
        with suppress(NotFound):
            return bool(await client.get_user(user))
        return False

    if draft.tables.get("directory", {}).get("items"):
        advice = "when `watchword user show` finds the user, run: watchword setup administrator"
        await starting.wait_until(exists, "the directory has not added this user", advice, SYNC_S)
    elif not await exists():
        await client.add_user(user)
    await client.set_user_role(user, ROLE_OPERATOR)  # first, since a new role ends a link that was shown
    if (await client.get_user(user)).tokens:
        return None
    return f"{draft.tables['web']['address']}/enrol?t={(await client.show_link(user, for_staff=True)).secret}"


async def add_topic(session: Session, host: Host, dialog: Dialog, topic: str) -> ExitCode:
    """Ask about one topic, and change the site of the existing cluster."""
    if not host.is_member and drafts.load(host).done:
        advice = "run `watchword setup`, which lets you change each answer or start over"
        raise FailedPrecondition("the interrupted setup has not created the cluster yet", advice=advice)
    async with session.client(timeout_s=starting.CALL_S) as client:
        present = await client.get_site()
        before = reading.parse_site_file(present.file)
        _check_open(topic, before)
        draft = Draft(tables=copy.deepcopy(before))
        await topics.ask_one(dialog, draft, host, topic)
        if not await _is_confirmed(client, present.file.decode(), draft, host, dialog):
            dialog.say("Nothing was changed.")
            return ExitCode.REJECTED
        if (await client.get_site()).revision != present.revision:
            raise FailedPrecondition(
                "the site file has changed meanwhile", reason="SITE_CHANGED", advice="run it again"
            )
        failure: WatchwordError | None = None
        try:
            await _apply(client, draft, session.output, is_first=False)
        except FailedPrecondition as error:  # a gateway's secret must be shown all the same
            failure = error
        document, lines = await _results(client, draft, session.output)
    session.output.answer(document, *(lines[:-1] or ([] if failure else ["Done."])))
    if failure is not None:
        raise failure
    return ExitCode.OK


async def _is_confirmed(client: InternalClient, text: str, draft: Draft, host: Host, dialog: Dialog) -> bool:
    """Show the change, and ask. A change that interrupts sign-ins needs an explicit yes."""
    before = reading.parse_site_file(text.encode())
    settings = settings_document(await client.get_settings())
    draft.tables = reading.parse_site_file(
        interruptions.with_entity_ids(before, texts.with_tables(text, draft.tables)).encode()
    )
    settings |= interruptions.settings_for_new_address(before, draft.tables, settings)
    found = await interruptions.find(client, before, draft.tables, settings, host)
    diff = texts.difference(text, texts.with_tables(text, draft.tables))
    for line in (*(f" {each}" for each in diff), *interruptions.lines_of(found)):
        dialog.say(line)
    if not found:
        return not diff or dialog.confirms("Apply this?")
    if not dialog.is_asking and not dialog.has("web.apply_anyway"):
        advice = "to apply it anyway, add apply_anyway = true to [web] in the file of answers"
        raise FailedPrecondition("nothing was changed, because this can interrupt sign-ins", advice=advice)
    return dialog.flag("web.apply_anyway")


def _check_open(topic: str, tables: dict[str, Any]) -> None:
    """Raises an error if the topic's questions would replace options that they don't ask about."""
    if topic in {"directory", "mail"} and topic in tables:
        raise AlreadyExists(f"the site has the table [{topic}] already", advice="change it with `watchword site edit`")
    if topic == "gateway" and GATEWAY in tables.get("applications", {}):
        raise AlreadyExists("the site has its first gateway already", advice="use `watchword application add`")
    if topic == "administrator" and "web" not in tables:
        raise FailedPrecondition("the site has no console yet", advice="first run: watchword setup web")
