"""The reports of `watchword restore` and of its dry run, and the file with their details."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from agent.machine.service import join_line, start_command
from cluster.node.restore.plan import RestorePlan
from cluster.node.restore.state_copy import RecoveredState
from cluster.services.site.node_names import file_with_names, site_names_in
from cluster.state.members import reads as member_reads
from datastore.private_files import replace_file
from tools.output import Output, command_line, program
from tools.restore import statements
from tools.restore.report_form import Report, Task
from tools.restore.statements import MANUAL, Document

DETAILS_FILE: Final = "restore-report.txt"
SEE_MANUAL: Final = Task(f"Run `watchword status`, and see {MANUAL}.")


def write_details(directory: Path, document: Document, address_changes: Sequence[str], output: Output) -> str | None:
    """Write the details into the new node's directory, and return the file's path. None if that has failed."""
    path = directory / DETAILS_FILE
    text = "\n".join(statements.list_details(document, address_changes))
    try:
        replace_file(path, f"{text}\n".encode(errors="replace"))
    except OSError as error:
        output.note(f"warning: {path} can't be written ({error.strerror}), so the report has all changes")
        return None
    return str(path)


def has_moved(plan: RestorePlan, recovered: RecoveredState) -> bool:
    """Whether no former node had the new node's address."""
    former_addresses = {member.client_address for member in member_reads.members(recovered.state).values()}
    return str(plan.node.client) not in former_addresses


def list_later_tasks(
    document: Document, file: str | None, address_changes: Sequence[str], *, is_moved: bool
) -> Iterator[Task]:
    """List the tasks that follow once the nodes run. `file` has the details."""
    yield from statements.list_change_tasks(document, file)
    if is_moved and file is not None:
        yield Task(f"This node has a new address. Enter it in the places that {file} lists.")
    elif is_moved:
        yield Task("This node has a new address:", items=address_changes)
    yield from statements.list_code_tasks(document)
    yield SEE_MANUAL


def make_stopping_task(document: Document) -> Task:
    """A restore beside a running site, or after a break-in, sends the former nodes no notice."""
    if document.get("fences_former_nodes"):
        return Task("Stop any former node that still runs. One that is off is fenced on return.")
    return Task("Keep users away from the former nodes. This restore doesn't fence them.")


def make_authenticity_task(document: Document) -> Task:
    """Ask the operator to check who made the backup, since the public recovery key is enough to forge one."""
    return Task(
        "A recovery key does not prove who made the backup. Before users sign in, check that the operators are yours"
        f" ({', '.join(document['operators']) or 'none'}), and that a client's ca.pem has the SHA-256"
        f" {document['root_sha256']}:",
        commands=["openssl x509 -in ca.pem -noout -fingerprint -sha256"],
    )


def build_dry_run_report(document: Document, *, may_state_stop: bool) -> Report:
    """Build the report of a dry run, which writes no file and refers to --json instead."""
    tasks = [
        Task(
            "If this is the data that you want, stop the old nodes, and repeat the command without --dry-run, on one"
            " machine only."
        ),
        *statements.list_change_tasks(document, "--json"),
        *statements.list_code_tasks(document),
    ]
    if may_state_stop and document["totp_wait_seconds"]:
        tasks.append(
            Task(
                f"Authenticator apps would be refused for {document['totp_wait_seconds']} s. If you know that all old"
                " nodes stopped three or more minutes before the restore, add --stopped-at TIME, and apps work at"
                " once. If that is false, a code that the old site accepted in the last two minutes works once more."
            )
        )
    facts = [*statements.describe_data(document), statements.describe_backups(document)]
    result = "Dry run: nothing was changed. A restore would have this result."
    return Report(result, facts, document["warnings"], tasks)


def build_node_report(
    document: Document,
    recovered: RecoveredState,
    plan: RestorePlan,
    further_facts: Sequence[str],
    file: str | None,
    *,
    with_recovery_key: bool,
) -> Report:
    """Build the report of a restore with --dir, which starts nothing."""
    is_backed_up = bool(plan.tables or plan.inherited_backups)
    facts = [*statements.describe_data(document)]
    if plan.inherited_backups or document["backup_folder"]:
        facts.append(statements.describe_backups(document))
    facts += further_facts
    if document["profile"]:
        facts.append(f"A new profile is {document['profile']}.")
    tasks = [make_stopping_task(document)]
    if with_recovery_key:
        tasks.append(make_authenticity_task(document))
    tasks.append(Task("Start the node:", commands=[_start_command(plan, document["config"])]))
    tasks.append(
        Task(
            "Restore on this machine only. For each other node, run here and then there:",
            commands=[f"{program()} node invite", join_line()],
        )
    )
    if not is_backed_up and not document["backup_folder"]:
        tasks.append(Task("Nothing is backed up until you add [backups] to the node's configuration."))
    elif not is_backed_up:
        tasks.append(Task("Nothing is backed up unless this machine's agent is running."))
    # A backup lacks the names that were given with --host.
    if not plan.node.further_hosts and not site_names_in(file_with_names(recovered.state)):
        tasks.append(Task("If clients use a load balancer, add its name to nodes.certificate_names."))
    tasks += list_later_tasks(document, file, document["address_changes"], is_moved=has_moved(plan, recovered))
    result = f"Restored: {document['name']} is the first node of the cluster, and is not running yet."
    return Report(result, facts, document["warnings"], tasks)


def _start_command(plan: RestorePlan, config: str) -> str:
    if plan.tables:  # only a development cluster has any
        return command_line("up", "--dir", str(plan.directory.parent))
    return start_command(plan.kek_spec) or command_line("serve", "--config", config)
