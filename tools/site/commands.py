"""`watchword site …`: shows and changes the site file."""

from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from tools.output import ExitCode, Output
from tools.prompt import ask_to_confirm, is_interactive
from tools.scopes import warn_of_groups
from tools.session import Session, command, group
from tools.site import reviews
from tools.site.files import edit_and_store, read_file
from tools.site.rules import replace_rules
from tools.times import moment
from watchword.errors import FailedPrecondition, Unavailable

if TYPE_CHECKING:
    from frontends.site.texts import Written
    from tools.site.interruptions import Interruption
    from watchword.internal_client import InternalClient
    from watchword.v1.rules_pb2 import ReplaceRulesResponse
    from watchword.v1.site_pb2 import GetSiteResponse, KeptWithRevision

site = group("site", "The configuration of all services, in one file that the cluster stores.")

DESTINATIONS_HEADING = "Review who receives backups, passwords or other data:"
DryRunOption = Annotated[bool, typer.Option("--dry-run", help="Only check it, and show what would change.")]
YesOption = Annotated[bool, typer.Option("--yes", help="Don't ask for confirmation, and accept an empty file.")]


def register(app: typer.Typer) -> None:
    app.add_typer(site)


async def shown_site(client: InternalClient, revision: int = 0) -> tuple[int, str]:
    """A revision's number, and its text for editing."""
    from frontends.site import texts
    from tools.cluster.settings import settings_document

    found = await client.get_site(revision)
    settings = settings_document(await client.get_settings())
    # Until the version rises, the previous release may apply the file.
    settings = _settings_of_version(settings, (await client.get_status()).command_version)
    rules = await client.get_rules()
    text = found.file.decode(errors="replace")
    return found.revision, texts.format_site_file(
        text, found.revision, settings, rules.file.decode(errors="replace"), rules.revision
    )


def _settings_of_version(settings: dict[str, Any], command_version: int) -> dict[str, Any]:
    """The settings that a cluster with this command version has."""
    from cluster.state.settings.declarations import SETTINGS_SINCE

    return {name: value for name, value in settings.items() if SETTINGS_SINCE[name] <= command_version}


@command(site, "show")
async def show(
    session: Session,
    revision: Annotated[int, typer.Option(min=0, metavar="N", help="An earlier revision.", show_default=False)] = 0,
) -> ExitCode:
    """Print the site file, with the settings and access rules.

    It names secrets, and never contains them. docs/site.md explains it.

    With --json: {"revision", "file"}

    For example: watchword site show > site.toml
    """
    async with session.client() as client:
        number, text = await shown_site(client, revision)
    if session.output.as_json:
        session.output.answer({"revision": number, "file": text})
    else:
        print(text, end="")
    return ExitCode.OK


@command(site, "apply")
async def apply(
    session: Session,
    file: Annotated[Path, typer.Argument(metavar="FILE", help="The whole site file.", show_default=False)],
    dry_run: DryRunOption = False,
    yes: YesOption = False,
    affected: reviews.AffectedOption = None,
) -> ExitCode:
    """Check a site file, store it, and wait until the machines run it.

    Machines take the change one at a time. If it fails on one, that machine keeps its last good revision, and
    those that share a service with it don't take the change. A file from `site show` is refused if another operator has
    changed the site since. It shows who gains and who loses access. At a terminal, it asks before anybody gains or
    is disconnected, before an application is removed, and before a new host name or floating address interrupts
    sign-ins. In a script, such an interruption and an empty file need --yes, and without it many disconnects wait for
    an approval.

    Exit codes: 1 if another operator was first, if you don't confirm, or if the change has failed on a machine; 2 if
    the file is wrong.

    With --json: {"revision", "changed", "diff", "destinations", "changes", "interruptions": [{"kind", "text",
    "names"}]}; changes are as in `rules apply`
    """
    from frontends.site import texts

    given = texts.split_operator_file(read_file(file))
    async with session.client() as client:
        return await apply_written(client, given, session.output, dry_run=dry_run, yes=yes, affected=affected)


async def apply_written(
    client: InternalClient,
    given: Written,
    output: Output,
    *,
    dry_run: bool = False,
    yes: bool = False,
    affected: Path | None = None,
    kept: KeptWithRevision | None = None,
    is_revert: bool = False,
) -> ExitCode:
    """Do what `site apply` does. `kept`: the secrets and rules to restore with the file."""
    from agent.machine.host import this_host
    from frontends.site import services, texts
    from tools.cluster.settings import as_text, settings_document
    from tools.site import changes, interruptions, programs

    tables = services.validate_site_file(given.text.encode())
    present = await client.get_site()
    before = settings_document(await client.get_settings())
    old = interruptions.tables_of(present.file)
    given = given._replace(text=interruptions.with_entity_ids(old, given.text))
    new = interruptions.tables_of(given.text.encode())
    lines = texts.difference(present.file.decode(errors="replace"), given.text)
    wanted = {**given.settings, **interruptions.settings_for_new_address(old, new, {**before, **given.settings})}
    settings = changes.settings_to_change(wanted, tables, before)
    names = [field.name for field, _ in settings.ListFields()]
    _check_unchanged(given, present.revision, before, names, differs=bool(lines))
    await changes.check_new_options(client, given.text, must_state=not is_revert)
    await changes.check_secrets(client, tables, coming=kept.secrets if kept else ())
    groups = changes.other_permitted_groups(present.file, given.text)
    if kept is None:
        await warn_of_groups(client, _groups_in(tables, groups, settings.protected_groups), output.note)
    rule_lines, rules_revision = await _checked_rules(client, given)
    rules = (given.rules or "") if rule_lines else None
    after = before | {name: value for name, value in settings_document(settings).items() if name in names}
    diff = [*lines, *(f"setting {name}: {as_text(before[name])} -> {as_text(after[name])}" for name in names)]
    diff += rule_lines + (await _describe_restored_items(client, kept) if kept else [])
    differs = bool(lines or (kept and (kept.secrets or kept.groups or kept.HasField("rules"))))
    destinations = _show(diff, present.file, given.text, output)
    review = await _show_review(client, given.text if differs else None, rules, kept, output, affected)
    programs.warn_of_credentials(old, new, output)
    if not (yes or dry_run):
        _refuse_empty(given, old)
    _confirm(
        found := await interruptions.find(client, old, new, after, this_host()), review, output, yes=yes or dry_run
    )
    revision = present.revision
    is_new = differs or await _is_worth_repeating(client, present, given.text, tables)
    if not dry_run and names:
        await client.set_settings(settings)
    if not dry_run and is_new:
        revision = await changes.activate(client, given.text, present.revision, kept)
        await reviews.approve_disconnects(client, review, revision, output, is_confirmed=yes or is_interactive())
        await _wait_for_machines(client, output, is_revert=bool(kept))
    if not dry_run:
        await _replace_rules(client, rules, rules_revision, output, waits=bool(groups) and not kept)
    _warn_of_applications(given.text, old, new, output)
    interruptions.warn_of_passkeys(new, after, output)
    verdict = "The file is valid. Nothing was changed." if dry_run else f"Revision {revision} is active."
    document = {"revision": revision, "changed": not dry_run and bool(is_new or names or rule_lines), "diff": diff}
    document |= {
        "destinations": destinations,
        "changes": [] if review is None else reviews.changes_document(review),
        "interruptions": [each._asdict() for each in found],
    }
    output.answer(document, verdict if is_new or names or rule_lines else "There is nothing to change.")
    return ExitCode.OK


async def _wait_for_machines(client: InternalClient, output: Output, *, is_revert: bool) -> None:
    """Wait until the machines have applied the new revision, and name the services that only one of them runs."""
    from tools.site import changes

    if is_revert:
        await changes.groups_read(client, output, with_rules=True)
    machines = await changes.wait_until_applied(client, output)
    if single := list(changes.single_servers(machines)):
        output.note(f"only one machine runs {', '.join(single)}, so each change of it causes a short gap")


def _show(diff: list[str], present: bytes, text: str, output: Output) -> list[str]:
    """Show the differences and the changed destinations, and return those."""
    from cluster.services.site.file_facts import facts_of
    from cluster.services.site.stored_file import is_readable

    facts = facts_of(present if is_readable(present) else b"", text.encode())
    destinations = [*(f"-{each}" for each in facts.removed), *(f"+{each}" for each in facts.added)]
    if not output.as_json:
        output.answer({}, *(f" {line}" for line in diff))
        if destinations:
            output.answer({}, "", DESTINATIONS_HEADING, *(f" {line}" for line in destinations), "")
    return destinations


def _check_unchanged(given: Written, revision: int, before: dict[str, Any], names: list[str], *, differs: bool) -> None:
    """Raises FailedPrecondition if the file would undo another operator's change. It changes the settings `names`."""
    from cluster.state.core.commands import VERSION
    from frontends.site import texts

    # The file may have been shown before an upgrade, when there were fewer settings.
    present_digests = {texts.digest_of(_settings_of_version(before, version)) for version in range(1, VERSION + 1)}
    is_stale = given.revision not in {None, revision} and differs
    overwrites = any(name in given.settings and before[name] != "" for name in names)
    if is_stale or (overwrites and given.settings_digest not in {"", *present_digests}):
        raise FailedPrecondition(
            f"the {'site file has' if is_stale else 'settings have'} changed since this file came from `site show`",
            reason="SITE_CHANGED",
            advice="get the present file with `watchword site show`, and make your change there",
        )


async def _is_worth_repeating(
    client: InternalClient, present: GetSiteResponse, text: str, tables: dict[str, Any]
) -> bool:
    """The same file again makes machines retry. After an upgrade, it lets the console add new kinds of applications."""
    from frontends.site import editable

    if any(each.report.problem for each in (await client.list_machines()).machines):
        return True
    return bool(present.revision) and not editable.index_of(text.encode(), tables).offers.keys() <= {*present.addable}


def _refuse_empty(given: Written, before: dict[str, Any]) -> None:
    """Raises FailedPrecondition for a file such as a failed `site show > site.toml` leaves behind."""
    from tools.site.interruptions import tables_of

    if before and not (tables_of(given.text.encode()) or given.settings or given.rules):
        raise FailedPrecondition(
            "nothing was changed, because the site file is empty, and would remove all applications and services",
            advice="get the present file with `watchword site show`, or add --yes to remove them",
        )


def _confirm(found: list[Interruption], review: ReplaceRulesResponse | None, output: Output, *, yes: bool) -> None:
    """Show what the change would interrupt. Raises FailedPrecondition unless the operator accepts all its risks."""
    from tools.site.interruptions import lines_of

    if not output.as_json:
        output.answer({}, *lines_of(found))
    risks = [*["can interrupt sign-ins"] * bool(found), *(() if review is None else reviews.risks(review))]
    if yes or not risks:
        return
    rejects = review is not None and reviews.rejects_front_ends(review)
    if not (is_interactive() or found or rejects):
        return
    if is_interactive() and output.as_json:  # the question needs its reasons, and standard output is for the result
        for line in (*(() if review is None else reviews.lines_of(review)), *lines_of(found)):
            Output().note(line)
    if is_interactive():
        Output().note(f"This change {' and '.join(risks)}.")
    if not (is_interactive() and ask_to_confirm("Apply it anyway?", yes)):
        advice = "review that with --dry-run, and add --yes to apply it anyway"
        raise FailedPrecondition(f"nothing was changed, because this {risks[0]}", advice=advice)


def _warn_of_applications(text: str, before: dict[str, Any], after: dict[str, Any], output: Output) -> None:
    from tools.site import changes

    changes.warn_without_password(text, output)
    for name, application in after.get("applications", {}).items():
        if (
            application["kind"] == "oidc"
            and "token_lifetime_s" not in application
            and name not in before.get("applications", {})
        ):
            output.note(f"the tokens of {name} last five minutes; if its sessions end with them, set token_lifetime_s")


def _groups_in(tables: dict[str, Any], permitted: dict[str, tuple[str, ...]], protected: str) -> list[str]:
    seen = (each.get("groups", ()) for each in tables.get("applications", {}).values())
    return [*chain(*seen, *permitted.values(), filter(None, protected.split(";")))]


async def _replace_rules(
    client: InternalClient, rules: str | None, replaces: int, output: Output, *, waits: bool
) -> None:
    """New rules, if any, follow the permitted groups, since those may replace rules that deny."""
    from tools.site import changes

    is_in_effect = not waits or await changes.groups_read(client, output)
    if rules is not None and not is_in_effect:
        raise FailedPrecondition(
            "the access rules were not changed, because the new permitted groups are not in effect yet",
            reason="SITE_NOT_TAKEN",
            advice="check the directory connector, and then make the change to the rules again",
        )
    if rules is not None:
        await replace_rules(client, rules, replaces, output)


async def _describe_restored_items(client: InternalClient, kept: KeptWithRevision) -> list[str]:
    """The lines that show which secrets, groups and rules `site revert` restores."""
    from frontends.site import texts

    lines = [f"secret {name}: back to its value before the console changed it" for name in kept.secrets]
    lines += [f"group {name}: back to the group that it stood for, wherever it is named" for name in kept.groups]
    if kept.HasField("rules"):
        present = (await client.get_rules()).file
        lines += texts.difference(present.decode(errors="replace"), kept.rules.decode(errors="replace"))
    return lines


async def _checked_rules(client: InternalClient, given: Written) -> tuple[list[str], int]:
    """Compare the access rules in a site file. Returns the lines that differ, and the revision that they replace."""
    from frontends.site import texts

    if given.rules is None:
        return [], 0
    present = await client.get_rules()
    before = present.file.decode(errors="replace")
    if texts.have_same_rules(before, given.rules):
        return [], 0
    if given.revision is not None and given.rules_revision != present.revision:
        raise FailedPrecondition(
            "the access rules have changed since this file came from `site show`",
            reason="SITE_CHANGED",
            advice="get the present file with `watchword site show`, and make your change there",
        )
    return texts.difference(before, given.rules), present.revision


async def _show_review(
    client: InternalClient,
    text: str | None,
    rules: str | None,
    kept: KeptWithRevision | None,
    output: Output,
    affected: Path | None,
) -> ReplaceRulesResponse | None:
    """Show the dry run of a new site file and new rules together. None if neither changes."""
    from tools.site import changes
    from watchword.v1.rules_pb2 import ReplaceRulesResponse

    if text is None and rules is None and affected is None:
        return None
    change = await changes.build_proposal(client, text, None if rules is None else rules.encode(), kept)
    try:
        review = await reviews.review_change(client, change, affected)
    except Unavailable as error:
        if kept is None:  # a console session could store rules that take too long, in order to prevent a revert
            raise
        output.note(f"warning: it is unknown who gains or loses access: {error.message}")
        return ReplaceRulesResponse()
    reviews.show(review, output)
    return review


@command(site, "edit")
def edit(session: Session, yes: YesOption = False) -> ExitCode:
    """Open the site file in $VISUAL or $EDITOR, and then apply it.

    If it can't be applied, your text is kept in a file.
    """
    from frontends.site import texts

    async def get() -> str:
        async with session.client() as client:
            return (await shown_site(client))[1]

    async def put(data: bytes) -> ExitCode:
        async with session.client() as client:
            return await apply_written(client, texts.split_operator_file(data), session.output, yes=yes)

    return edit_and_store("site", get, put)


@command(site, "import")
async def import_(
    session: Session,
    files: Annotated[list[Path], typer.Argument(metavar="FILE…", help="The programs' files.", show_default=False)],
    credentials: Annotated[
        Path, typer.Option(metavar="DIR", help="Where the systemd units load their credentials from.")
    ] = Path("/etc/watchword"),
    yes: Annotated[bool, typer.Option("--yes", help="Don't ask for confirmation.")] = False,
    dry_run: DryRunOption = False,
) -> ExitCode:
    """Add hand-written configuration files to the site.

    Their secrets and keys are kept, so that gateways, OpenID Connect clients and Microsoft need no change. It shows the
    change and asks before it stores anything. docs/by-hand.md has the steps.

    Exit codes: 1 if you decline, or if the change has failed on a machine; 2 if a file is wrong, or conflicts with
    another one or with the site.

    With --json: {"revision", "changed", "diff", "secrets", "notes", "agent": {FILE: [lines for agent.toml]}}

    For example: watchword site import radius.toml web.toml --dry-run
    """
    from tools.site.importing import import_files

    return await import_files(session, files, credentials, yes=yes, dry_run=dry_run)


@command(site, "check", has_table=True)
async def check(session: Session) -> ExitCode:
    """Try each outside connection from each machine that needs it.

    The agents bind to directories and SMPP servers, log in to the mail server, connect to SMS providers and the syslog
    server, and write to the backup folder and the off-site storage. They send no email or text message. SIP trunks,
    push services and upstream RADIUS servers are shown as "not checked".

    Exit codes: 1 if a connection fails, or a machine does not answer.

    With --json: {"ok", "connections": [{"machine", "program", "kind", "server", "state", "detail"}]}; the state is
    "ok", "failed" or "not checked"
    """
    from tools.site.check import check_connections

    async with session.client() as client:
        rows = await check_connections(client)
    is_ok = all(each["state"] != "failed" for each in rows)
    if session.output.as_json:
        session.output.answer({"ok": is_ok, "connections": rows})
    else:
        columns = ("MACHINE", "PROGRAM", "KIND", "SERVER", "STATE", "DETAIL")
        cells = [tuple(each.values()) for each in rows]
        session.output.table(columns, cells, empty="No machine has an outside connection to check.")
    return ExitCode.OK if is_ok else ExitCode.REJECTED


@command(site, "history", has_table=True)
async def history(session: Session) -> ExitCode:
    """List the stored revisions of the site file.

    These are the last 20, and the last one that a certificate wrote.

    With --json: {"revisions": [{"revision", "at_ms", "by"}]}
    """
    async with session.client() as client:
        found = (await client.get_site()).history
    if session.output.as_json:
        session.output.answer({"revisions": [{"revision": e.number, "at_ms": e.at_ms, "by": e.by} for e in found]})
    else:
        rows = [(str(each.number), moment(each.at_ms), each.by) for each in found]
        session.output.table(("REVISION", "TIME", "BY"), rows, empty="There is no site file yet.")
    return ExitCode.OK


@command(site, "revert")
async def revert(
    session: Session,
    revision: Annotated[int, typer.Argument(min=1, metavar="N", help="From `site history`.", show_default=False)],
    dry_run: DryRunOption = False,
    yes: YesOption = False,
    affected: reviews.AffectedOption = None,
) -> ExitCode:
    """Apply an earlier revision again.

    Its group names stand for the same groups as they did then. The last revision that a certificate wrote also gets
    back the secrets and access rules that were changed in the console since. Other secrets and rules, and all settings,
    keep their present values, and the credentials of a removed program stay revoked. It shows who gains and who loses
    access, and asks as `site apply` does.

    With --json: {"revision", "changed", "diff", "destinations", "changes", "interruptions": [{"kind", "text",
    "names"}]}; changes are as in `rules apply`
    """
    from frontends.site.texts import Written

    async with session.client() as client:
        found = await client.get_site(revision)
        given = Written(found.file.decode(errors="replace"), {})
        kept = found.returning if found.HasField("returning") else found.kept if found.HasField("kept") else None
        return await apply_written(
            client, given, session.output, dry_run=dry_run, yes=yes, affected=affected, kept=kept, is_revert=True
        )
