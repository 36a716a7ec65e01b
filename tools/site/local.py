"""Gives a command the options and secrets of one of this machine's services, so that it needs no file of its own.

The cluster hands secrets only to agents. So this uses the agent's certificate, and gives access to no one who can't
read the agent's directory already. The cluster checks and records the delivery as it does for the agent.
"""

import os
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Final

from agent.machine import host
from tools.session import Session
from watchword.errors import FailedPrecondition, InvalidArgument, ProfileError, WatchwordError
from watchword.profile import load_profile

if TYPE_CHECKING:
    from agent.plans import Plan

AGENT_VARIABLE: Final = "WATCHWORD_AGENT_DIR"


@asynccontextmanager
async def options_file(session: Session, given: Path | None, service: str, program: str = "") -> AsyncIterator[Path]:
    """The file from --config, or else the service's options from the site file. `program` chooses among several."""
    if given is not None:
        yield given
        return
    from agent import certificates, directory, plans
    from agent.program_files import OPTIONS_FILE, write_files
    from watchword.internal_client import InternalClient

    agent = _agent_directory(session, service)
    machine = directory.load_options(agent)
    kept = directory.load_kept(agent) or directory.Kept()
    profile = load_profile(directory.profile_path(agent))
    async with InternalClient(replace(profile, endpoints=kept.endpoints or profile.endpoints)) as client:
        delivery = await client.deliver_site()
        if delivery.HasField("trial"):  # the command would run outside of the rehearsal's confinement
            problem = "this cluster is a rehearsal, which connects only to the servers that check passwords"
            raise FailedPrecondition(problem, reason="TRIAL", advice="run this at the live site")
        planned = plans.plans_of(delivery, machine, agent)
        plan = await certificates.add_certificate(_choose_program(planned, service, program), kept, profile, client)
    assert plan is not None, "with a client, there is always a certificate"
    with tempfile.TemporaryDirectory(prefix="watchword-", dir=directory.memory_folder(agent, machine)) as name:
        write_files(Path(name), plan.files, Path(name))
        try:
            yield Path(name, OPTIONS_FILE)
        except WatchwordError as error:
            error.message = error.message.removeprefix(f"{Path(name, OPTIONS_FILE)}: ")
            raise


def _choose_program(planned: list[Plan], service: str, program: str) -> Plan:
    """The named program; or else the one with the service's own name, or the only one."""
    from frontends.site.services import HAPROXY

    found = {each.name: each for each in planned if service in each.services and each.command != HAPROXY}
    if not found:
        advice = "add it to the site file, use a machine that runs it (`watchword machine list`), or add --config FILE"
        raise InvalidArgument(f"this machine does not run the service {service}", advice=advice)
    name = program or (next(iter(found)) if len(found) == 1 else service)
    if name not in found:
        others = ", ".join(each.removeprefix(f"{service}-") for each in found if each != service)
        advice = f"add --{service} with one of: {others}" if others else f"leave out --{service}"
        raise InvalidArgument(f"the site has no such {service}", advice=advice)
    return found[name]


def _agent_directory(session: Session, service: str) -> Path:
    """Find the agent of the profile's cluster. A machine without a node has no profile, and only one agent."""
    from agent.directory import profile_path
    from cluster.node.certificates.checks import is_under

    places = [host.this_host().agent, Path(os.environ.get("WATCHWORD_DATA", "/data"), "watchword/agent")]
    try:
        roots = session.profile().ca_file
        places.insert(0, roots.parent / "agent")  # of `watchword up`
    except ProfileError:
        if session.named_profile() is not None:
            raise
        roots = None
    for place in [Path(named)] if (named := os.environ.get(AGENT_VARIABLE)) else places:
        with suppress(OSError, ProfileError):
            chain = load_profile(profile_path(place)).certificate_file.read_bytes()
            if roots is None or is_under(chain, roots.read_bytes()):
                return place
    raise InvalidArgument(
        f"only root on a machine of this cluster can use the site's secrets for the service {service}",
        advice=f"run it there (set {AGENT_VARIABLE} if the agent has another --dir), or add --config FILE",
    )
