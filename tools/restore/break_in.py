"""`watchword restore --kit … --after-break-in`: the steps that replace the keys.

| Step | If the command is interrupted, the next run |
|---|---|
| `make_new_keys` and `keep_report`; then the node's files are written, already with the new keys | starts over |
| the node starts, and `renew_kit` makes the kit | makes another kit, since the passphrase was not shown |
| the agent starts the services | does the same |
"""

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import msgspec

from agent.machine.host import Host, set_aside
from cluster.node.certificates.x509 import make_issuing, make_root
from cluster.services.site.secret_values import generated_value
from cluster.services.site.stored_file import site_file
from cluster.state.apply import State
from cluster.state.clients.records import IssuingKey
from cluster.state.core.records import REQUEST_KEY_BYTES
from cluster.state.rekeyed_state import NewKeys
from datastore.private_files import replace_file
from frontends.site.cleaning import clean_site_file
from tools.install import kits
from tools.restore import break_in_report
from tools.restore.break_in_report import BreakInReport
from tools.site import changes
from watchword.errors import FailedPrecondition, InvalidArgument
from watchword.internal_client import InternalClient

# Its events name users by pseudonyms under the former keys, and the intruder could rewrite them.
NO_TRAIL: Final = "Audit trail: the earlier one is not kept, so searches begin at this restore."


def make_new_keys(cluster_id: str, now_ms: int, random: Callable[[int], bytes] = os.urandom) -> NewKeys:
    """Make the keys that replace all former ones. As with `watchword authority replace`, no root key is stored."""
    root = make_root(cluster_id, now_ms)
    issuing = make_issuing(root, cluster_id, now_ms)
    return NewKeys(
        IssuingKey(issuing.key_pem, issuing.chain_pem, root.chain_pem),
        random(REQUEST_KEY_BYTES),
        lambda name: generated_value(name, random, now_ms),
        clean_site_file,
    )


def _report_file(host: Host) -> Path:
    return host.etc / "after-break-in.json"


def keep_report(host: Host, state: State, now_ms: int) -> None:
    """Store what the operator must know about `state`. The new node no longer has all of it."""
    report = break_in_report.report_of(state, clean_site_file(site_file(state)), now_ms)
    replace_file(_report_file(host), msgspec.json.encode(report))


async def renew_kit(host: Host, client: InternalClient) -> tuple[dict[str, Any], list[str]]:
    """Make a new kit, and return it with the report, for --json and as lines. Call `delete_report` when they are shown.

    Call this before the agent starts, so that the new kit opens the very first backup.
    """
    present = await client.get_site()
    try:
        if present.revision:  # what each service may read is derived anew, since the intruder could state anything
            await changes.activate(client, present.file.decode(errors="replace"), present.revision)
    except (InvalidArgument, FailedPrecondition) as error:
        raise FailedPrecondition(
            f"the keys are replaced, but the restored site file can't be used: {error.message}",
            reason="SITE_FILE",
            advice="correct it with `watchword site edit` or `watchword site revert`, and run this command again",
        ) from error
    # The operator may have put the former kit there, and needs it for the earlier backups.
    former_kit = None if (await client.list_machines()).HasField("kit") else set_aside(host.kit)
    kit = await kits.create(client, host, None)
    report = msgspec.json.decode(_report_file(host).read_bytes(), type=BreakInReport)
    document = {"break_in": msgspec.to_builtins(report), "kit": str(kit.file), "passphrase": kit.passphrase}
    about_former_kit = "Keep the former kit only for the earlier backups."
    if former_kit:
        about_former_kit += f" It is now {former_kit}."
    return document, ["", *break_in_report.lines_of(report), "", *kit.lines(), about_former_kit]


def delete_report(host: Host) -> None:
    _report_file(host).unlink(missing_ok=True)
