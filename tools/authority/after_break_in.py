"""What `watchword authority replace` adds while a break-in is on record. See `cluster.state.break_in.new_keys`."""

from contextlib import suppress
from typing import Final

from frontends.site.cleaning import clean_site_file
from tools.output import Output
from tools.prompt import ask_to_confirm, is_interactive
from tools.site import changes
from watchword.errors import FailedPrecondition, InvalidArgument
from watchword.internal_client import InternalClient

_STOPPING: Final = (
    "A break-in is on record, so the last step also removes what the thief may have planted:",
    "  - All backup recipients. Until there is a new kit, only the key-encryption key opens new backups.",
    "  - Off-site copies and syslog stop until you confirm them.",
    "  - Setup links, activation codes, bypasses, sessions and remembered browsers end.",
)
NEXT_STEPS: Final = (
    "  2. If you have off-site copies, give them new accounts, and confirm them: watchword site edit",
    "  3. Create a recovery kit now, without --from: watchword kit create [--offsite-account NAME]",
    "  4. Finish the recovery: watchword break-in status",
)


async def announce(output: Output, *, yes: bool) -> bool:
    """Say what will stop, and return whether to go on."""
    for line in _STOPPING:
        output.note(line)
    return ask_to_confirm("Is the new key-encryption key stored away from the machines?", yes or not is_interactive())


async def clean_revisions(client: InternalClient) -> dict[int, bytes]:
    history = (await client.get_site()).history
    return {each.number: clean_site_file((await client.get_site(each.number)).file) for each in history}


async def resume_site(client: InternalClient, output: Output) -> None:
    """Derive anew what each service may read, and ask for a backup that the next kit opens."""
    present = await client.get_site()
    try:
        if present.revision:
            await changes.activate(client, present.file.decode(errors="replace"), present.revision)
    except (InvalidArgument, FailedPrecondition) as error:
        output.note(f"warning: the site file can't be used: {error.message}; correct it with `watchword site edit`")
    with suppress(FailedPrecondition):  # one was just requested
        await client.request_backup()
