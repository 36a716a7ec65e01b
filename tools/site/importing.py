"""Does what `watchword site import` does: shows the converted files, asks, and stores them."""

from collections.abc import Iterator, Sequence
from pathlib import Path

from frontends.site import texts
from tools.output import ExitCode
from tools.prompt import ask_to_confirm
from tools.session import Session
from tools.site import changes
from tools.site.conversion import Imported, convert_to_site_file
from tools.site.hand_written import read_source
from watchword.errors import FailedPrecondition
from watchword.internal_client import InternalClient


async def import_files(
    session: Session, files: Sequence[Path], credentials: Path, *, yes: bool, dry_run: bool
) -> ExitCode:
    sources = [read_source(each, credentials) for each in files]
    output = session.output
    async with session.client() as client:
        present = await client.get_site()
        stored = {each.name for each in await client.list_secrets()}
    text = present.file.decode(errors="replace")
    imported = convert_to_site_file(text, stored, sources)
    diff = texts.difference(text, imported.text)
    if not output.as_json:
        output.answer({}, *(f" {line}" for line in diff), *_summary(imported))
    document = {
        "revision": present.revision,
        "changed": False,
        "diff": diff,
        "secrets": sorted(imported.secrets),
        "notes": imported.notes,
        "agent": imported.agent_lines,
    }
    if dry_run or not diff or not ask_to_confirm("Store this in the cluster?", yes):
        output.answer(document, "Nothing was changed.")
        return ExitCode.OK if dry_run or not diff else ExitCode.REJECTED
    async with session.client() as client:
        revision = await _store(client, imported, present.revision, stored)
        try:
            await changes.wait_until_applied(client, output)
        except FailedPrecondition as error:
            error.advice = "stop programs that hold its ports, or correct it; then save it with `watchword site edit`"
            raise
    output.answer(document | {"revision": revision, "changed": True}, f"Revision {revision} is active.")
    return ExitCode.OK


async def _store(client: InternalClient, imported: Imported, replaces: int, stored: set[str]) -> int:
    if (await client.get_site()).revision != replaces:
        advice = "run the import again"
        raise FailedPrecondition("another operator has changed the site", reason="SITE_CHANGED", advice=advice)
    await changes.check_new_options(client, imported.text)
    for name, values in imported.secrets.items():
        if name in stored:  # a generated key that no service uses; it must not remain as the previous value
            await client.remove_secret(name)
        for version, content in enumerate(values):
            await client.set_secret(name, content.data, version)
    return await changes.activate(client, imported.text, replaces)


def _summary(imported: Imported) -> Iterator[str]:
    if imported.secrets:
        yield from ("", "Secrets to store:")
        for name, values in imported.secrets.items():
            yield f"  {name}: {', with the previous value '.join(each.path for each in reversed(values))}"
    yield from ("", "Left out:", "  each profile, since the agent gets its programs' certificates")
    yield from (f"  {each}" for each in imported.notes)
    if imported.agent_lines:
        yield from ("", "Addresses belong to a machine. Add these lines to its agent.toml, and restart its agent:")
        for file, lines in imported.agent_lines.items():
            yield from (f"  # from {file}", *(f"  {line}" for line in lines))
    yield from ("", "Stop and disable the programs that use these files: the agent needs their ports.", "")
