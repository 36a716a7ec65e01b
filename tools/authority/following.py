"""`watchword authority follow`: takes one client's profile through the replacement of the certificate authority."""

import shutil
from datetime import UTC, datetime
from typing import Final

from agent.machine import host as hosts
from agent.machine.client_files import CA
from agent.machine.ownership import hand_over_on_exit
from agent.machine.profiles import read_held_certificates, write_held
from cluster.node.certificates.checks import fingerprint, is_under
from cluster.node.certificates.replacement import (
    DONE,
    leaf_of,
    make_holder_report,
    plan_certificate_files,
    request_fingerprint,
)
from tools.authority.view import state_of
from tools.nodes.node_operator import write_operator_profile
from tools.output import ExitCode
from tools.session import Session
from tools.times import now_ms
from watchword.client import Client
from watchword.credentials import load_credentials
from watchword.paths import exists
from watchword.profile import Profile
from watchword.v1.authority_pb2 import GetAuthorityResponse

_NEXT: Final = {
    "silent": "No replacement is under way.",
    "unconfirmed": "Have an operator confirm this fingerprint, then run this command again: {}",
    "switched": "The new certificate is installed. Run this command again when the replacement is done.",
    "done": "This profile trusts only the new certificate authority.",
}


async def follow(client: Client, profile: Profile) -> GetAuthorityResponse:
    """Do what is due for the client's profile, and return the status after that."""
    status = await client.get_authority()
    held = read_held_certificates(profile)
    if (wanted := plan_certificate_files(status, held, now_ms())) != held:
        with hand_over_on_exit(profile.certificate_file.parent):
            write_held(profile, wanted)
        client.use_credentials(load_credentials(profile, datetime.now(UTC)))
    if request := make_holder_report(status, wanted, now_ms()):
        await client.report_holder(request)
        return await client.get_authority()
    return status


async def follow_command(session: Session) -> ExitCode:
    profile = session.profile()
    before = read_held_certificates(profile)
    await _renew_root_profile(profile)
    async with session.client() as client:
        status = await follow(client, profile)
    after = read_held_certificates(profile)
    state = state_of(status.own)
    if status.step == DONE and state == "silent":
        state = "done"  # the profile is younger than the replacement
    # The fingerprint comes from the profile, since the cluster may hold a forged request.
    own = request_fingerprint([leaf_of(after.chains[0])]) if state == "unconfirmed" else None
    root = fingerprint(status.root_certificate) if status.step else None
    session.output.answer(
        {"state": state, "fingerprint": own, "root_sha256": root, "changed": after != before},
        _NEXT.get(state, _NEXT["unconfirmed"]).format(own),
        *([f"New root CA (SHA-256): {root}"] if root else []),
    )
    if after != before:
        session.output.note("restart any server or connector that uses this profile now, so that it loads the files")
    return ExitCode.OK


async def _renew_root_profile(profile: Profile) -> None:
    """Root's profile on a node's machine is made anew with the node's certificate, once the node has a new root."""
    host = hosts.this_host()
    if profile.ca_file.parent != host.profile.parent or not exists(host.node / CA):
        return
    if not is_under(profile.certificate_file.read_bytes(), (host.node / CA).read_bytes()):
        new = host.profile.parent.with_suffix(".new")
        shutil.rmtree(new, ignore_errors=True)
        await write_operator_profile(host.config, new)
        shutil.rmtree(host.profile.parent)
        new.rename(host.profile.parent)
