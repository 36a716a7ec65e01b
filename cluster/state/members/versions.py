"""Tracks which command versions the members support, and which version the cluster may use.

A node that meets a command of an unknown version goes out of service. So the cluster's command version is at most the
lowest version that any member has reported. It only ever increases.
"""

from typing import Final

from msgspec.structs import replace

from cluster.state import migrations
from cluster.state.clients.commands import AddClient
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.commands import VERSION_SERVED_MIN, Command
from cluster.state.core.context import Context, Reads, command_version_of
from cluster.state.core.records import COMMAND_VERSION_MAX, Role
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import IDENTITY, SINGLE, Transaction
from cluster.state.members import key_rotation, origins
from cluster.state.members.commands import (
    RaiseVersion,
    RaiseWithLostFacts,
    RaiseWithMigration,
    RaiseWithNewKeys,
    ReportMember,
)
from cluster.state.members.membership import members_of, own_member, reports_of
from cluster.state.members.records import (
    KEK_ID_BYTES_MAX,
    KEKS_HELD_MAX,
    MEMBER_REPORTS,
    RELEASE_BYTES_MAX,
    MemberReport,
)
from cluster.state.settings.commands import SetSettings
from cluster.state.settings.declarations import SETTINGS_SINCE
from cluster.state.settings.records import SETTINGS
from cluster.state.site import lost_facts, machines, revisions
from cluster.state.users import ended_by_staff
from cluster.state.users.commands import PutUser
from cluster.state.users.fields import version_needed_by

# The command version from which each role exists.
ROLES_SINCE: Final = {
    Role.CALLER: features.CALLERS,
    **dict.fromkeys((Role.PORTAL, Role.RELAY, Role.CONSOLE), features.WEB_ROLES),
    **dict.fromkeys((Role.EXEMPTIONS, Role.MAILER), features.LIMITED_ROLES),
    Role.API: features.API_KEYS,
    Role.AGENT: features.AGENTS,
    Role.ALERTS: features.ALERTS,
    Role.PROGRAM: features.PROGRAMS,
    Role.SESSIONS: features.OWN_FACTORS,
    Role.OWNER: features.OWNED_USERS,
}


@handles(ReportMember)
def report_member(transaction: Transaction, command: ReportMember, context: Context) -> Result:
    """Store a member's report about itself. PERMISSION_DENIED for any other client."""
    member_id = own_member(transaction, context)
    if not 0 < command.command_version <= COMMAND_VERSION_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "command_version")
    if not 0 < len(command.release.encode()) <= RELEASE_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "release")
    if len(command.kek_ids) > KEKS_HELD_MAX or any(
        not 0 < len(kek_id.encode()) <= KEK_ID_BYTES_MAX for kek_id in command.kek_ids
    ):
        raise Refused(Code.INVALID_ARGUMENT, "kek_ids")
    if not 0 <= command.data_key_number < 2**63:
        raise Refused(Code.INVALID_ARGUMENT, "data_key_number")
    report = MemberReport(
        command.command_version, command.release, command.kek_ids, command.data_key_number, context.now_ms
    )
    transaction.write(MEMBER_REPORTS, member_id.encode(), report)
    return Result(Code.OK, events=origins.announce(transaction, members_of(transaction)[member_id].name, context))


@handles(RaiseVersion, RaiseWithNewKeys, RaiseWithMigration, RaiseWithLostFacts)
def raise_version(transaction: Transaction, command: RaiseVersion, context: Context) -> Result:
    """Raise the cluster's command version.

    FAILED_PRECONDITION: `command_version`, a member has not reported that it can apply this version;
    `version_rise_held`, operators hold the version; `site_changed`, the facts are those of an earlier revision.
    """
    own_member(transaction, context)
    identity = transaction.read(IDENTITY, SINGLE)
    assert identity is not None, "every state has one"
    wanted = command.command_version
    if not 0 < wanted <= COMMAND_VERSION_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "command_version")
    if wanted <= identity.command_version:
        return Result(Code.OK)  # it was already raised
    if wanted > common_version(transaction):
        raise Refused(Code.FAILED_PRECONDITION, "command_version")
    settings = transaction.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    if settings.version_rise_held:
        raise Refused(Code.FAILED_PRECONDITION, "version_rise_held")
    if isinstance(command, RaiseWithLostFacts) and command.revision != revisions.head_of(transaction).revision:
        raise Refused(Code.FAILED_PRECONDITION, "site_changed")
    transaction.write(IDENTITY, SINGLE, replace(identity, command_version=wanted))
    machines.allow_new_services(transaction, identity.command_version, wanted)
    is_migration = isinstance(command, RaiseWithMigration)
    if isinstance(command, RaiseWithNewKeys) or (is_migration and identity.command_version < RaiseWithNewKeys.SINCE):
        key_rotation.replace_data_keys(transaction, context)
    if identity.command_version < features.ENDED_BY_STAFF <= wanted:
        ended_by_staff.note_earlier_records(transaction)
    events = [context.change_event("cluster_version_raised", str(wanted))]
    if isinstance(command, RaiseWithMigration) and identity.command_version < RaiseWithMigration.SINCE:
        changes = migrations.upgrade_records(
            transaction, context.now_ms, has_directories_apart=command.has_directories_apart
        )
        events += [context.change_event(migrations.MIGRATED, change) for change in changes]
    if isinstance(command, RaiseWithLostFacts):
        restored = lost_facts.restore_lost(transaction, command.facts)
        events += [context.change_event(migrations.MIGRATED, change) for change in restored]
    return Result(Code.OK, value="", events=tuple(events))


def needed_version(command: Command) -> int:
    """The command version that a node must know to apply this command."""
    if isinstance(command, SetSettings):
        return max([command.SINCE, *(SETTINGS_SINCE.get(name, 0) for name, _ in command.values)])
    if isinstance(command, AddClient):
        return max([command.SINCE, *(ROLES_SINCE.get(role, 0) for role in command.roles)])
    if isinstance(command, PutUser):
        return max(command.SINCE, version_needed_by(command.values))
    return command.SINCE


def can_propose(reads: Reads, command: Command) -> bool:
    """Whether all nodes can apply this command."""
    return needed_version(command) <= command_version_of(reads)


def needs_migration(reads: Reads, version: int) -> bool:
    """Whether the rise to this version has to migrate what an older release has stored."""
    return command_version_of(reads) < RaiseWithMigration.SINCE <= version


def may_lack_facts(reads: Reads, version: int) -> bool:
    """Whether the rise to this version has to compare the site file with the facts that are stored with it."""
    return command_version_of(reads) < RaiseWithLostFacts.SINCE <= version


def is_served(reads: Reads) -> bool:
    """Whether this program signs users in at the cluster's version. That is the previous release's, or later."""
    return command_version_of(reads) >= VERSION_SERVED_MIN


def common_version(reads: Reads) -> int:
    """The highest version that all members can apply, including learners. 0: a member has not reported yet.

    Members that are being removed do not count.
    """
    reports = reports_of(reads)
    staying = [member_id for member_id, member in members_of(reads).items() if not member.leaving]
    return min((reports[each].command_version if each in reports else 0 for each in staying), default=0)
