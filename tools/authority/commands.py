"""`watchword authority …`: replaces the cluster's certificate authority, for example after a disk was stolen."""

from pathlib import Path
from typing import Annotated

import typer

from tools.output import ExitCode
from tools.session import Session, command, group
from tools.times import seconds_option

authority = group("authority", "Replace the cluster's certificate authority.")


def register(app: typer.Typer) -> None:
    app.add_typer(authority)


@command(authority, "replace")
async def replace(
    session: Session,
    confirm: Annotated[
        list[str] | None,
        typer.Option(
            "--confirm",
            metavar="FINGERPRINT",
            help="Issue new certificates for the request with this fingerprint. Repeat it for each request.",
            show_default=False,
        ),
    ] = None,
    yes: Annotated[
        bool, typer.Option("--yes", help="Cut off the clients without a new certificate. It confirms no request.")
    ] = False,
    key_file: Annotated[
        Path | None,
        typer.Option(
            "--key-file",
            metavar="FILE",
            help="Where the new authority's key is kept until the end. Default: beside the profile's key.",
            show_default=False,
        ),
    ] = None,
    start_over: Annotated[
        bool, typer.Option("--start-over", help="Abandon an unfinished replacement whose key file is lost.")
    ] = False,
    wait: Annotated[
        int,
        typer.Option(
            metavar="DURATION",
            help="How long to wait for nodes and machines in each step. Default: 5m.",
            parser=seconds_option("--wait", 0, 86_400),
            show_default=False,
        ),
    ] = 300,
) -> ExitCode:
    """Replace the root CA and the issuing CA without downtime.

    Nodes and machines ask for new certificates by themselves, and other clients with `watchword authority follow`. You
    confirm each request by its fingerprint. Afterward, no certificate of the old authority is accepted. Run the command
    again to continue an interrupted replacement. docs/keys-and-certificates.md has the steps.
    After a theft, follow docs/break-in.md.

    Exit codes: 0 when the authority is replaced; 1 if you declined to go on; 3 if a node or a machine has not
    followed within --wait, or its request is not confirmed.

    With --json: what `watchword authority status` answers

    For example: watchword authority replace --confirm 5d1e-08c2-77ab-90f3-c41a-e6b2
    """
    from tools.authority.replacing import Asked, replace_authority

    return await replace_authority(session, Asked(confirm or [], yes, key_file, start_over, wait))


@command(authority, "status", has_table=True)
async def status(session: Session) -> ExitCode:
    """Show how far each node, machine and client has followed.

    With --json: {"step", "root_sha256", "holders": [{"kind", "name", "state", "fingerprint"}]}
    """
    from tools.authority.view import show

    async with session.client() as client:
        show(session.output, await client.get_authority(with_holders=True))
    return ExitCode.OK


@command(authority, "follow")
async def follow(session: Session) -> ExitCode:
    """Move the current profile to the new certificate authority.

    Run it three times: to ask for a new certificate, to install it after an operator has confirmed the request, and to
    remove the old root CA after the replacement. Root's profile on a node's machine needs only the last run.

    With --json: {"state", "fingerprint", "root_sha256", "changed"}
    """
    from tools.authority.following import follow_command

    return await follow_command(session)
