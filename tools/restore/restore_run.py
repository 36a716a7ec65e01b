"""`watchword restore`: checks the arguments, and chooses the variant. It also has the variant with --dir."""

import contextlib
import os
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from agent.machine import host as hosts
from agent.machine import service
from agent.machine.ownership import hand_over
from cluster.node.bootstrap import NewNode
from cluster.node.clock import system_wall_ms
from cluster.node.configuration.options import INHERITED_BACKUPS
from cluster.node.errors import DataRefusedError, NewerDataError, NodeError
from cluster.node.restore.checks import check_directory_is_free
from cluster.node.restore.plan import RestorePlan
from cluster.node.restore.state_copy import RecoveredState
from cluster.services.site.stored_file import site_file
from cluster.state.clients.reads import issuing_key
from cluster.state.members import reads as member_reads
from datastore.errors import DatastoreError, NewerFormat, UnusableKey, WrongKey
from datastore.files import RealFiles
from datastore.keys import KeyEncryptionKey, key_text, new_kek, write_kek_file
from datastore.recipients import OpeningKeys
from tools.backup.error_messages import format_with_advice
from tools.kek_source import CREDENTIAL, KEK_VARIABLE, required_keys, sources
from tools.nodes import development_layout
from tools.nodes.errors import print_node_error
from tools.nodes.joining import checked_hosts, checked_location, choose_kek_file, options_of
from tools.restore import addresses, in_container, restore_notice, steps
from tools.restore.arguments import RestoreArguments, RestoreExit
from tools.restore.inherited_backups import find_inherited_backups
from tools.restore.report_form import print_report
from tools.restore.restore_keys import RestoreKeys
from tools.restore.restore_report import build_node_report, write_details
from tools.restore.trails import copy_audit_trails
from tools.session import Session
from watchword.errors import InvalidArgument, ProfileError
from watchword.incarnation import IncarnationMemory
from watchword.paths import exists
from watchword.profile import INCARNATION_SUFFIX


@dataclass(frozen=True, slots=True)
class _KeysAndSpec:
    """The keys that open the source, and how the configuration names the restored cluster's key-encryption key."""

    opening: OpeningKeys
    kek_spec: str | None  # None: a new key is made


def restore_exit_code_of(error: NodeError | DatastoreError) -> RestoreExit:
    match error:
        case WrongKey():
            return RestoreExit.WRONG_KEY
        case NewerFormat() | NewerDataError():
            return RestoreExit.NEWER
        case DataRefusedError():
            return RestoreExit.NOT_GOOD
        case NodeError() | UnusableKey():
            return RestoreExit.WRONG_USE
        case _:
            return RestoreExit.NOT_GOOD


def restore_command(session: Session, arguments: RestoreArguments) -> int:
    """Restore, and return the exit code."""
    if layout := hosts.this_host().container:
        arguments = in_container.complete_arguments(layout, arguments)
    if (
        conflict := _conflict_in_real_restore(arguments)
        or _conflict_in_rehearsal(arguments)
        or _conflict_in_sources_and_keys(arguments)
    ):
        return session.output.wrong_use(*conflict)
    checked_location(arguments.location)
    try:
        if arguments.trial:
            from tools.restore.rehearsal import rehearse

            return rehearse(session, arguments)
        if arguments.is_packaged:
            from tools.restore.whole_machine import restore_machine

            return restore_machine(session, arguments)
        return _restore_into_directory(session, arguments)
    except (NodeError, DatastoreError) as error:
        with_kit = "name the recovery kit of that time with --kit"
        error.args = (
            format_with_advice(error, with_kit) if arguments.kit or arguments.own_key else format_with_advice(error),
        )
        return print_node_error(error, session.output, restore_exit_code_of(error))


def _conflict_in_rehearsal(arguments: RestoreArguments) -> tuple[str, str] | None:
    if arguments.trial and arguments.dry_run:
        return "a dry run starts no rehearsal", "leave out --trial or --dry-run"
    if arguments.trial and arguments.kit is None:
        return "--trial needs the recovery kit", "add --kit FILE"
    if arguments.allowed and not arguments.trial:
        return "--allow is only for a rehearsal", "add --trial, or leave it out"
    if arguments.trial and (
        arguments.address or arguments.peer_address or arguments.metrics_address or arguments.hosts
    ):
        advice = "leave out --address, --peer-address, --metrics-address and --host"
        return "a rehearsal's node listens only on loopback", advice
    return None


def _conflict_in_sources_and_keys(arguments: RestoreArguments) -> tuple[str, str] | None:
    """Return what is wrong with the combination of source, keys and directory, and what to do."""
    if arguments.own_key and arguments.kit is not None:
        return "--own-key takes the place of the recovery kit", "leave out --own-key or --kit"
    if not (arguments.is_packaged or arguments.dry_run) and arguments.directory is None:
        return "--dir is missing", "add --dir NODE_DIR, or --kit FILE"
    if arguments.kit is None and arguments.source is None:
        return "SOURCE is missing", "name a backup, or a directory of backups"
    if arguments.keep_revocations and arguments.undone_callers:
        return "--keep-revocations contradicts --undo-revocations-by", "leave out --keep-revocations"
    if arguments.source and arguments.stored_before_ms is not None:
        return "an option for off-site copies is given with SOURCE", "leave out one of them"
    names_keys_or_places = (
        arguments.directory or arguments.keks or arguments.recovery_key or arguments.write_kek or arguments.operator
    )
    if (arguments.kit or arguments.own_key) and names_keys_or_places:
        advice = "leave out --dir, --kek, --recovery-key, --write-kek and --operator"
        return (
            f"{'--own-key' if arguments.own_key else '--kit'} has the keys, and uses the package's directories",
            advice,
        )
    return None


def _conflict_in_real_restore(arguments: RestoreArguments) -> tuple[str, str] | None:
    """Return a conflict among the options that only a real restore has, and what to do."""
    if arguments.although_running and (arguments.trial or not arguments.is_packaged):
        return "--although-running is only for a real restore with --kit", "leave it out"
    if arguments.stopped_ms is not None and (arguments.although_running or arguments.trial):
        return "--stopped-at is not for a restore beside a site that may be running", "leave it out"
    if arguments.stopped_ms is not None and arguments.after_break_in:
        return "after a break-in, a copy of the site may still be running", "leave out --stopped-at"
    if arguments.after_break_in and arguments.own_key:
        return "after a break-in, nothing on a former machine can be trusted", "use --kit FILE on a new machine"
    if arguments.after_break_in and arguments.kit is None:
        return "--after-break-in needs the recovery kit", "add --kit FILE"
    if arguments.after_break_in and arguments.trial:
        return "a rehearsal replaces no keys", "leave out --trial or --after-break-in"
    if arguments.after_break_in and arguments.keep_one_time_codes:
        return "the intruder may have issued recovery codes and bypasses", "leave out --unsafe-keep-one-time-codes"
    return None


def _restore_into_directory(session: Session, arguments: RestoreArguments) -> int:
    directory = Path(os.path.abspath(arguments.directory or "node"))
    if not arguments.dry_run:
        check_directory_is_free(RealFiles(), directory)
    layout = development_layout.layout_of(directory.parent)
    keys = _load_keys(session, arguments, directory, in_development=layout is not None)
    kek_spec = _choose_kek_spec(arguments, keys, directory)
    node_directory = directory if arguments.directory else None
    prepared = steps.read_source(arguments, RestoreKeys(keys.opening), node_directory, session.output, system_wall_ms())
    recovered = prepared.recovered
    now_ms = system_wall_ms()
    former_names = {member.name for member in member_reads.members(recovered.state).values()}
    if arguments.directory is None and not arguments.name:  # for a dry run, any former node will do
        arguments = replace(arguments, name=min(former_names))
    node = replace(_plan_node(arguments, directory, layout, recovered), location=arguments.location)
    if not arguments.name and node.name not in former_names:
        session.output.note(f"no former node had this address, so this one is called {node.name}; --name gives another")
    operator, warnings = steps.choose_operator(arguments.operator, prepared)
    prepared = replace(prepared, warnings=(*prepared.warnings, *warnings))
    kek = keys.opening.keks[0] if keys.kek_spec is not None else new_kek(os.urandom)
    root = issuing_key(recovered.state).root_certificate
    plan = RestorePlan(
        directory=directory,
        node=node,
        kek=kek,
        kek_spec=kek_spec,
        operator=operator,
        incarnation=max(arguments.incarnation, newest_incarnation_seen_by_clients(session, directory) + 1),
        options=steps.options_in(arguments),
        tables={} if layout is None else {"log": {"file": development_layout.LOG_FILE}},
        inherited_backups=find_inherited_backups(node, directory, arguments.source, root),
    )
    if not arguments.dry_run:
        plan = restore_notice.with_notice(plan, prepared, session.output)
    restoration, document = steps.build_incarnation(prepared, plan, session.output, now_ms)
    document["inherited_backups"] = str(directory / INHERITED_BACKUPS) if plan.inherited_backups else None
    if arguments.dry_run:
        return steps.end_dry_run(arguments, document, session.output)
    with _write_key_with_rollback(kek, arguments.write_kek):
        steps.write_node(plan, restoration, session.output, now_ms)
    trails = copy_audit_trails(directory, arguments.source, restoration.state)
    document["address_changes"] = addresses.list_address_changes(site_file(restoration.state), str(node.client))
    file = write_details(directory, document, document["address_changes"], session.output)
    hand_over(directory, directory.parent)
    session.output.answer(document)
    report = build_node_report(
        document, recovered, plan, trails, file, with_recovery_key=arguments.recovery_key is not None
    )
    print_report(report, session.output)
    return RestoreExit.OK


def _choose_kek_spec(arguments: RestoreArguments, keys: _KeysAndSpec, directory: Path) -> str:
    """How the node's configuration names its key. As for `init`, a new key needs a place outside of the directory."""
    if keys.kek_spec is not None:
        if arguments.write_kek is not None:
            problem = "--write-kek is only for a restore with a recovery key alone"
            raise InvalidArgument(
                problem, field="write-kek", advice="leave it out, or use --recovery-key without --kek"
            )
        return keys.kek_spec
    if arguments.dry_run and arguments.write_kek is None:
        return ""
    return service.key_source(choose_kek_file(directory, None, arguments.write_kek).path, directory)


@contextlib.contextmanager
def _write_key_with_rollback(kek: KeyEncryptionKey, file: Path | None) -> Iterator[None]:
    """Write the new key to its file, if it gets one, and remove it again if the restore fails."""
    if file is None:
        yield
        return
    write_kek_file(RealFiles(), str(file.absolute()), key_text(kek))
    try:
        yield
    except BaseException:
        file.unlink()
        raise


def newest_incarnation_seen_by_clients(session: Session, directory: Path) -> int:
    """The newest incarnation that clients with this profile, or that of the development directory, have seen."""
    files = [directory.parent / f"{Path(development_layout.PROFILE_FILE).stem}{INCARNATION_SUFFIX}"]
    with contextlib.suppress(ProfileError):  # a new machine may have no profile
        files += [session.profile().incarnation_file or files[0]]
    return max(IncarnationMemory(file).counter for file in files)


def _load_keys(session: Session, arguments: RestoreArguments, directory: Path, *, in_development: bool) -> _KeysAndSpec:
    """Load the keys that open the source. The first key-encryption key among them also seals the restored node."""
    given = list(arguments.keks)
    development_kek = directory.parent / development_layout.KEK_FILE
    if not given and in_development and KEK_VARIABLE not in os.environ and exists(development_kek):
        given = [development_kek]
    paths = given if arguments.recovery_key and not given else sources(given, os.environ, session)
    if arguments.recovery_key is not None:
        paths = [*paths, arguments.recovery_key]
    opening = required_keys(session, paths)
    for named, key in zip(paths, opening.keys, strict=True):
        if key not in opening.keks:
            continue
        if str(named).startswith(CREDENTIAL):
            return _KeysAndSpec(opening, str(named))
        path = named.absolute()
        if in_development and path == development_kek:
            return _KeysAndSpec(opening, f"file:../{development_kek.name}")
        if set(str(path)) & set('"\\\n'):
            raise InvalidArgument(
                "the key file's path has a quote, a backslash or a line break", field="kek", advice="rename the file"
            )
        return _KeysAndSpec(opening, service.key_source(path, directory))
    return _KeysAndSpec(opening, None)


def _plan_node(
    arguments: RestoreArguments, directory: Path, layout: development_layout.Layout | None, recovered: RecoveredState
) -> NewNode:
    """Describe the new node, from the options, the development directory, or a former node of this name or address.

    Raises InvalidArgument if none of them has its address.
    """
    former_nodes = member_reads.members(recovered.state).values()
    at_this_address = next(
        (
            member
            for member in former_nodes
            if _normalize_address(member.client_address) == _normalize_address(arguments.address)
        ),
        None,
    )
    name = arguments.name or (at_this_address.name if at_this_address else directory.name)
    if arguments.address is None and layout is not None:
        planned = next((node for node in layout.all_nodes() if node.name == name), None)
        if planned is not None:
            return replace(planned, further_hosts=checked_hosts(arguments.hosts)) if arguments.hosts else planned
    address = arguments.address
    peer = arguments.peer_address or (at_this_address.peer_address if at_this_address else None)
    if address is None:
        former = next((member for member in former_nodes if member.name == name), None)
        if former is None:
            known = ", ".join(f"{member.name} ({member.client_address})" for member in former_nodes)
            raise InvalidArgument(
                f"the address of {name} is not known: the cluster had no node with this name",
                field="address",
                advice=f"add --address HOST:PORT, or --name with one of these: {known}",
            )
        address = former.client_address
        peer = peer or former.peer_address
    return options_of(directory, address, name, peer, arguments.metrics_address, arguments.hosts).node


def _normalize_address(address: str | None) -> str:
    """Normalize an address by lowercasing it and removing the host name's trailing dot."""
    return (address or "").lower().replace(".:", ":")
