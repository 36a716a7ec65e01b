"""`watchword restore --kit`: brings a cluster back on this machine, with all its services."""

import asyncio
import os
from dataclasses import replace
from pathlib import Path
from typing import Any

from agent.machine import host as hosts
from agent.machine import sealing
from agent.machine.host import Host
from agent.machine.ownership import hand_over
from cluster.node.clock import system_wall_ms
from cluster.node.configuration.options import load_configuration
from cluster.node.errors import DataRefusedError
from cluster.node.restore.histories import Choice
from cluster.node.restore.plan import Plan
from cluster.node.restore.restored_node import restore
from cluster.node.restore.source import recover_source
from cluster.node.restore.state_copy import Recovered
from cluster.node.storage.replay import Until
from cluster.state.clients import reads as client_reads
from cluster.state.members import reads as member_reads
from cluster.state.restored_state import Options
from datastore.backup_files import BackupFiles
from datastore.files import RealFiles
from datastore.keys import KeyEncryptionKey, key_text, new_kek, parse_kek
from datastore.recipients import OpeningKeys, parse_recovery_key
from tools.install import kits, nodes, starting
from tools.install.kit_file import CA, KEK, RECOVERY_KEY, Kit
from tools.nodes.joining import options_of
from tools.output import Output
from tools.progress import Progress
from tools.restore import addresses, break_in, from_offsite, old_site
from tools.restore.arguments import RestoreArguments, RestoreExit
from tools.restore.fetching import Wanted, trusted_keys
from tools.restore.report import LISTED_MAX, NOT_FENCED, document_of, summary_of
from tools.restore.trails import carry_over
from tools.session import Session


def restore_with_kit(session: Session, asked: RestoreArguments, kit_file: Path) -> int:
    """Raises NodeError and DatastoreError as `restore` does."""
    host, output = hosts.this_host(), session.output
    with host.changing():
        host.check_free_for(_command(asked))
        document = {} if host.is_member else _restore(host, asked, kits.read(kit_file, output), output)
        output.note("Starting the node and the services.")
        started, lines = asyncio.run(_start(host, asked, output))
        output.answer(document | started, *lines)  # it may have the only copy of a new passphrase
        host.finish()
        break_in.forget(host)
    return RestoreExit.OK


def _command(asked: RestoreArguments) -> str:
    """An interrupted restore is continued only with the same promise about the keys."""
    return "restore --after-break-in" if asked.after_break_in else "restore"


def _restore(host: Host, asked: RestoreArguments, kit: Kit, output: Output) -> dict[str, Any]:
    name = asked.name or host.name()
    if asked.address or asked.peer_address or asked.metrics_address or asked.hosts:
        address = asked.address or str(nodes.planned(host, name, host.address()).client)
        node = options_of(host.node, address, name, asked.peer_address, asked.metrics_address, asked.hosts).node
    else:
        node = nodes.planned(host, name, host.address())
    node = replace(node, location=asked.location)
    recovered, kek = read_source(host, asked, kit, output)
    checked = None if asked.although_running else old_site.check_stopped(kit, recovered, asked.source, host.memory)
    if asked.after_break_in or member_reads.key_status(recovered.state, kek.id).kek_id != kek.id:
        kek = new_kek(os.urandom)  # the kit's key was stolen, or it was retired, perhaps for that reason
    options = Options(asked.counter_jump, asked.accept_earlier_clock, asked.keep_one_time_codes)
    plan = Plan(host.node, node, kek, sealing.SOURCE, incarnation=asked.incarnation, options=options)
    now_ms = system_wall_ms()
    host.begin(_command(asked))
    if asked.after_break_in:
        plan = replace(plan, new_keys=break_in.new_keys(recovered.identity.cluster_id, now_ms))
        break_in.keep_report(host, recovered.state, now_ms)
    sealing.store(host, key_text(kek).encode())
    made = restore(RealFiles(), recovered, plan, os.urandom, now_ms)
    trails = [break_in.NO_TRAIL] if asked.after_break_in else carry_over(host.node, asked.source, made.state)
    document = document_of(recovered, plan, made, now_ms) | {"old_site": checked and checked.document()}
    if not output.as_json:
        output.answer(
            {}, *summary_of(document, recovered), *([checked.line()] if checked else []), NOT_FENCED, *trails, ""
        )
    return document


def read_source(host: Host, asked: RestoreArguments, kit: Kit, output: Output) -> tuple[Recovered, KeyEncryptionKey]:
    """The state to restore, which is that of the kit's cluster, and the kit's key."""
    kek = parse_kek(KEK, kit.files[KEK])
    keys = OpeningKeys((kek, parse_recovery_key(RECOVERY_KEY, kit.files[RECOVERY_KEY])))
    recovered = _recover(host, asked, kit, keys, output)
    # Anyone who knows the public recovery key can make a file that it opens, but not an issuing CA below this root.
    if client_reads.issuing_key(recovered.state).root_certificate.strip() != kit.files[CA].strip():
        raise DataRefusedError(
            f"{recovered.file} is not from the cluster of this kit, or has another certificate authority; name that"
            " cluster's backups, and after `watchword authority replace` use a kit and a backup that were made since"
        )
    return recovered, kek


def _recover(host: Host, asked: RestoreArguments, kit: Kit, keys: OpeningKeys, output: Output) -> Recovered:
    until, choice = Until(index=asked.index, stamp_ms=asked.at_ms), Choice(asked.from_incarnation, kits.cluster_of(kit))
    if asked.source is not None:
        with Progress("reading") as progress:
            return recover_source(BackupFiles(), asked.source, keys, until, progress.count, choice)
    wanted = Wanted(until, asked.stored_before_ms, choice, asked.recovery_key_files)
    with from_offsite.fetched(host, kit, keys, wanted, output) as (folder, found), Progress("reading") as progress:
        chosen = Choice(found.incarnation)
        recovered = recover_source(BackupFiles(), folder, trusted_keys(keys, wanted), until, progress.count, chosen)
    skipped = [f"{each} is incomplete, or was not sealed with this kit's key" for each in found.skipped[:LISTED_MAX]]
    if more := len(found.skipped[LISTED_MAX:]):
        skipped.append(f"{more:,} more such files")
    return replace(
        recovered,
        file=Path(recovered.file).name,
        highest_incarnation=max(recovered.highest_incarnation, found.highest),
        passed_over=(*recovered.passed_over, *skipped),
    )


async def _start(host: Host, asked: RestoreArguments, output: Output) -> tuple[dict[str, Any], list[str]]:
    """Returns the rest of the result, for --json and as lines."""
    hand_over(host.node, host.node.parent)
    node = load_configuration(host.config)
    await starting.start_node(host, node.options.name)
    async with starting.client_of(host) as client:
        document, lines = await break_in.renew_kit(host, client) if asked.after_break_in else ({}, [])
        running = await starting.start_services(host, node.options.name, node.client.host, output)
        moved = addresses.changes_for((await client.get_site()).file, str(node.client), host.is_in_subnet)
        join = await starting.join_command(host, client)
    runs = f"This machine runs a node{''.join(f', {each}' for each in running)}."
    document |= {"address_changes": moved, "services": running, "join": join}
    return document, [runs, "", *addresses.lines_of(moved), "", *lines, *starting.join_lines(join)]
