"""`watchword support-bundle`: one archive with what a supporter needs to see."""

import os
import time
from pathlib import Path
from typing import Annotated

import typer

from tools.output import ExitCode
from tools.session import Session, command
from watchword.errors import InvalidArgument


def register(app: typer.Typer) -> None:
    command(app, "support-bundle")(support_bundle)


def support_bundle(
    session: Session,
    out: Annotated[
        Path | None, typer.Option(metavar="FILE", help="A new file. Default: watchword-support-TIME.tar.gz.")
    ] = None,
    log: Annotated[
        list[Path] | None, typer.Option(metavar="FILE", help="Also include the end of this log. May be repeated.")
    ] = None,
) -> ExitCode:
    """Collect status, checks and logs for a support request.

    Run it as root. The archive has the results of `status`, `machine list`, `site check` and `diagnose`, the versions,
    the site file and this machine's recent logs. It also works while the cluster is down. Secrets, the site file's
    comments and the paths of URLs are left out. Host names, IP addresses and the names in access rules are included.

    With --json: {"file", "contents", "missing": {NAME: reason}}
    """
    import asyncio

    from agent.machine import host
    from tools.support.bundle import archive_of, collect_files

    out = out or Path(time.strftime("watchword-support-%Y%m%dT%H%M%SZ.tar.gz", time.gmtime()))
    try:
        with open(os.open(out, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            try:
                files, missing = asyncio.run(collect_files(session, host.this_host(), log or ()))
                file.write(archive_of(files))
                file.flush()
            except BaseException:
                out.unlink()
                raise
    except OSError as error:
        advice = "name a new file with --out FILE"
        raise InvalidArgument(f"{out} can't be written ({error.strerror})", field="out", advice=advice) from error
    for name, why in missing.items():
        session.output.note(f"{name} is missing: {why}")
    document = {"file": str(out), "contents": [*files], "missing": missing}
    session.output.answer(document, f"Wrote {out}.", "It names your servers, so look through it before you share it.")
    return ExitCode.OK
