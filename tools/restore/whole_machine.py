"""`watchword restore` with --kit or --own-key, or in a container: brings a cluster back with all its services."""

import asyncio
import json
import os
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any, Final

from agent.machine import host as hosts
from agent.machine import sealing
from agent.machine.host import Host
from agent.machine.ownership import hand_over
from cluster.node.clock import system_wall_ms
from cluster.node.configuration.options import load_configuration
from cluster.node.restore.plan import RestorePlan
from cluster.services.site import stored_file
from cluster.state.core.names import Address
from datastore.keys import key_text, new_kek
from datastore.private_files import replace_file
from tools.install import nodes, starting
from tools.nodes.joining import options_of
from tools.output import Output
from tools.restore import addresses, break_in, in_container, old_site, restore_notice, steps
from tools.restore.arguments import RestoreArguments, RestoreExit
from tools.restore.break_in_report import LAST_TASK
from tools.restore.preparation import PreparedRestore
from tools.restore.report_form import Report, Task, print_report
from tools.restore.restore_keys import RestoreKeys, keys_for_restore
from tools.restore.restore_report import (
    DETAILS_FILE,
    has_moved,
    list_later_tasks,
    make_authenticity_task,
    make_stopping_task,
    write_details,
)
from tools.restore.statements import describe_backups, describe_data
from tools.restore.trails import copy_audit_trails
from tools.session import Session
from tools.times import moment
from watchword.errors import FailedPrecondition
from watchword.paths import exists

NEW_KEY_WARNING: Final = (
    "the site's latest data has another key-encryption key than the given one, so the restored site gets a new key;"
    " renew the recovery kit with `watchword kit create --from KIT`"
)
MAY_BE_STOLEN: Final = (
    "if the given key was replaced because of a break-in or a theft, this restore brings back the stolen certificates"
    " and secrets; in that case, restore again, and add --after-break-in"
)
STOP_FORMER_NODES: Final = Task("Run `watchword leave --force` on each other machine that still has its node.")


@dataclass(slots=True)
class _RestoreRecord:
    """What a restore was asked for and has found. It is stored before the node, for the next run to continue.

    `lines` are the facts of the report that the document lacks.
    """

    arguments: dict[str, str]
    document: dict[str, Any]
    lines: list[str]
    is_moved: bool = True


@dataclass(frozen=True, slots=True)
class _StartResult:
    """What is known once the services run: the rest of the JSON document, further facts, and how machines join."""

    document: dict[str, Any]
    facts: list[str]
    joining: Task


def restore_machine(session: Session, arguments: RestoreArguments) -> int:
    """Restore and start this machine's node and services, and return the exit code. Raises what `restore` raises."""
    host = hosts.this_host()
    output = session.output
    if arguments.dry_run:
        prepared, plan = _plan_restore(host, arguments, keys_for_restore(host, arguments, session), output)
        _, document = steps.build_incarnation(prepared, plan, output, system_wall_ms())
        return steps.end_dry_run(arguments, document, output)
    with host.changing():
        host.check_free_for(_command_name(arguments))
        record = (
            _load_interrupted_restore(host, arguments, output)
            if host.is_member
            else _write_restored_node(host, arguments, session)
        )
        point = moment(record.document["recovery_point"])
        output.note(f"Starting the node and the services, with the data of {point}.")
        started = asyncio.run(_start_node_and_services(host, arguments, output))
        document = record.document | started.document
        # Both may have the only copy of a new passphrase.
        output.answer(document)
        print_report(_build_report(host, arguments, record, started), output)
        host.finish()
        break_in.delete_report(host)
    return RestoreExit.OK


def _build_report(host: Host, arguments: RestoreArguments, record: _RestoreRecord, started: _StartResult) -> Report:
    document = record.document
    details = host.node / DETAILS_FILE
    file = str(details) if exists(details) else None
    tasks = [make_stopping_task(document) if host.container else STOP_FORMER_NODES]
    if arguments.recovery_key:
        tasks.append(make_authenticity_task(document))
    tasks.append(started.joining)
    tasks += list_later_tasks(document, file, started.document["address_changes"], is_moved=record.is_moved)
    if arguments.after_break_in:
        tasks.append(LAST_TASK)
    services = ", ".join(started.document["services"])
    result = f"Restored: {document['name']} is running as the first node"
    result += f", with {services}." if services else "."
    facts = [*describe_data(document), describe_backups(document), *record.lines, *started.facts]
    return Report(result, facts, document["warnings"], tasks)


def _command_name(arguments: RestoreArguments) -> str:
    """Return the name under which the restore is noted, so that it continues only with the same kind of keys."""
    return "restore --after-break-in" if arguments.after_break_in else "restore"


def _describe_arguments(arguments: RestoreArguments) -> dict[str, str]:
    """Return all arguments that shape the restored node, as text. A second run could not apply other values."""
    given = asdict(replace(arguments, although_running=False))
    return {name: ascii(os.path.abspath(value) if isinstance(value, Path) else value) for name, value in given.items()}


def _load_interrupted_restore(host: Host, arguments: RestoreArguments, output: Output) -> _RestoreRecord:
    """Load the record of the interrupted restore. Raises FailedPrecondition unless it had the same arguments."""
    how = "an unknown source and target"
    with suppress(OSError, ValueError, TypeError):
        record = _RestoreRecord(**json.loads(host.unfinished_details.read_bytes()))
        if record.arguments == _describe_arguments(arguments):
            output.note("Continuing the interrupted restore.")
            return record
        how = f"other arguments, and the recovery point {moment(record.document['recovery_point'])}"
    raise FailedPrecondition(
        f"the interrupted restore on this machine had {how}",
        reason="OTHER_RESTORE",
        advice="to continue it, repeat its command; to start again, run `watchword leave --force` first",
    )


def _plan_restore(
    host: Host, arguments: RestoreArguments, keys: RestoreKeys, output: Output
) -> tuple[PreparedRestore, RestorePlan]:
    name = arguments.name or host.name()
    address = arguments.address or str(Address(host.address(), host.port))
    if not (arguments.address or arguments.dry_run):  # during a dry run, the former node may still have the ports
        nodes.plan_node(host, name, host.address())
    node = options_of(host.node, address, name, arguments.peer_address, arguments.metrics_address, arguments.hosts).node
    prepared = steps.read_source(arguments, keys, host.node, output, system_wall_ms())
    kek = keys.opening.keks[0]
    if host.container:
        kek = in_container.load_sealing_key(host.container, arguments, keys, prepared)
    elif arguments.after_break_in or not prepared.later.keys.is_current(kek.id):
        kek = new_kek(os.urandom)  # the key was stolen, or it was retired, perhaps for that reason
        if not arguments.after_break_in:
            prepared = replace(prepared, warnings=(*prepared.warnings, NEW_KEY_WARNING))
    if keys.opening.keks[0].id in prepared.later.keys.retired and not arguments.after_break_in:
        prepared = replace(prepared, warnings=(*prepared.warnings, MAY_BE_STOLEN))
    node = replace(node, location=arguments.location)
    options = steps.options_in(arguments)
    plan = RestorePlan(
        host.node,
        node,
        kek,
        sealing.source_of(host),
        operator=arguments.operator,
        incarnation=arguments.incarnation,
        options=options,
    )
    if arguments.after_break_in:
        plan = replace(plan, new_keys=break_in.make_new_keys(prepared.recovered.identity.cluster_id, system_wall_ms()))
    return prepared, plan


def _write_restored_node(host: Host, arguments: RestoreArguments, session: Session) -> _RestoreRecord:
    keys = keys_for_restore(host, arguments, session)
    before = old_site.list_source(arguments.source)
    prepared, plan = _plan_restore(host, arguments, keys, session.output)
    recovered = prepared.recovered
    output = session.output
    checked = None
    if not arguments.although_running:
        output.note("Checking that the old site has stopped.")
        checked = old_site.check_stopped(keys, prepared, arguments.source, before, host)
        output.note(checked.line())
    plan = restore_notice.with_notice(plan, prepared, output, has_stopped=checked is not None)
    now_ms = system_wall_ms()
    restoration, document = steps.build_incarnation(prepared, plan, output, now_ms)
    document["old_site"] = checked and checked.document()
    record = _RestoreRecord(_describe_arguments(arguments), document, [], has_moved(plan, recovered))
    host.begin(_command_name(arguments))
    replace_file(host.unfinished_details, json.dumps(asdict(record)).encode())
    if arguments.after_break_in:
        break_in.keep_report(host, recovered.state, now_ms)
    sealing.store(host, key_text(plan.kek).encode())
    steps.write_node(plan, restoration, output, now_ms)
    site_file = stored_file.site_file(restoration.state)
    address_changes = addresses.list_address_changes(site_file, str(plan.node.client), host.is_in_subnet)
    write_details(host.node, document, address_changes, output)
    if arguments.after_break_in:
        record.lines.append(break_in.NO_TRAIL)
    else:
        record.lines += copy_audit_trails(host.node, arguments.source, restoration.state)
    return record


async def _start_node_and_services(host: Host, arguments: RestoreArguments, output: Output) -> _StartResult:
    hand_over(host.node, host.node.parent)
    node = load_configuration(host.config)
    await starting.start_node(host, node.options.name)
    async with starting.client_of(host) as client:
        document: dict[str, Any] = {}
        lines: list[str] = []
        if arguments.after_break_in:
            document, lines = await break_in.renew_kit(host, client)
        running = await starting.start_services(host, node.options.name, node.client.host, output)
        site = await client.get_site()
        address_changes = addresses.list_address_changes(site.file, str(node.client), host.is_in_subnet)
        join = None if host.container else await starting.join_command(host, client)
    document |= {"address_changes": address_changes, "services": running, "join": join}
    if join is None:
        joining = Task(f"Restore in this container only. {in_container.JOINING_ADVICE}")
    else:
        text, *commands = starting.join_lines(join)
        joining = Task(
            f"Restore on this machine only. {text}", commands=[command.removeprefix("  ") for command in commands]
        )
    return _StartResult(document, lines, joining)
