"""What a restore after a break-in has removed, and what it has had to keep. It is pure.

No list is shortened, since a single entry may be the intruder's.
"""

from collections.abc import Iterator
from typing import Final

from msgspec import Struct

from cluster.services.site.file_facts import facts_of, find_unconfirmed, tables_in, texts_of
from cluster.services.site.stored_file import site_file
from cluster.state.api_keys.records import API_KEYS
from cluster.state.app.records import STORE_APP_KEY
from cluster.state.apply import State
from cluster.state.break_in.site_secrets import SecretKind, kind_of
from cluster.state.clients.records import ROLES
from cluster.state.core.names import client_name
from cluster.state.rekeyed_state import list_signing_key_names
from cluster.state.site import saml_keys
from cluster.state.site.declarations import services_at
from cluster.state.site.records import GENERATED, MACHINES, SECRETS, saml_key_of
from cluster.state.staff.records import STAFF
from tools.install.kits import CLIENT_PREFIX
from tools.restore.report_form import Task
from watchword.errors import one_line

LAST_TASK: Final = Task(
    "THE INTRUDER CAN SIGN IN AS ANY USER until you have replaced the signing keys and the token secrets. To see what"
    " is left to do, run:",
    commands=["watchword break-in status"],
)
_REPLACED: Final = (
    "The key-encryption key, the certificate authority and Watchword's internal keys are new. No former key opens a new"
    " backup, and no former certificate reaches a node."
)


class RemovedMachine(Struct, frozen=True):
    """A machine that the restore has removed. `services` is None if it was allowed to run all of them."""

    name: str
    services: tuple[str, ...] | None


class StaffMember(Struct, frozen=True):
    user: str
    role: str
    since: int
    by: str


class RevokedClient(Struct, frozen=True):
    name: str
    roles: list[str]


class SigningKeyToRenew(Struct, frozen=True):
    """A signing key that the intruder may have. `application` is set for the key of a SAML application."""

    name: str
    application: str | None


class ExposedSecret(Struct, frozen=True):
    name: str
    kind: SecretKind


class BreakInReport(Struct, frozen=True):
    """The object `break_in` of --json, which docs/backup-reference.md describes."""

    removed_machines: list[RemovedMachine]
    removed_recipients: tuple[str, ...]
    revoked_api_keys: list[str]
    staff: list[StaffMember]
    clients: list[RevokedClient]
    signing_keys: list[SigningKeyToRenew]
    secrets: list[ExposedSecret]
    unconfirmed: dict[str, str]
    destinations: list[str]
    has_store_app_key: bool


def report_of(state: State, cleaned_file: bytes, now_ms: int) -> BreakInReport:
    """Build the report from the backup's state, and from the site file that the restored cluster gets."""
    all_services = services_at(state.identity.command_version)
    backups = tables_in(site_file(state)).get("backups")
    applications = {saml_key_of(application): application for application in saml_keys.applications(state)}
    return BreakInReport(
        removed_machines=[
            RemovedMachine(key.decode(), None if machine.services == all_services else machine.services)
            for key in state.keys(MACHINES)
            if (machine := state.read(MACHINES, key))
        ],
        removed_recipients=texts_of(backups, "recipients") if isinstance(backups, dict) else (),
        revoked_api_keys=[
            key.decode()
            for key in state.keys(API_KEYS)
            if (api_key := state.read(API_KEYS, key)) and api_key.is_valid(now_ms)
        ],
        staff=[
            StaffMember(key.decode(), role.role.value, role.since_ms, role.by)
            for key in state.keys(STAFF)
            if (role := state.read(STAFF, key))
        ],
        clients=[*_list_revoked_clients(state, now_ms)],
        signing_keys=[SigningKeyToRenew(name, applications.get(name)) for name in list_signing_key_names(state)],
        secrets=[*_list_operators_secrets(state)],
        unconfirmed=find_unconfirmed(cleaned_file),
        destinations=[*facts_of(b"", cleaned_file).added],
        has_store_app_key=bool(state.count(STORE_APP_KEY)),
    )


def _list_revoked_clients(state: State, now_ms: int) -> Iterator[RevokedClient]:
    """List the clients that need a new certificate. Root's profiles and the kit get theirs by themselves."""
    for key in state.keys(ROLES):
        client = state.read(ROLES, key)
        name = client_name(key.decode())
        if client and client.is_current(now_ms) and not client.belongs_to_node and not name.startswith(CLIENT_PREFIX):
            yield RevokedClient(name, [each.value for each in client.roles])


def _list_operators_secrets(state: State) -> Iterator[ExposedSecret]:
    for key in state.keys(SECRETS):
        if (secret := state.read(SECRETS, key)) and not key.decode().startswith(GENERATED):
            yield ExposedSecret(key.decode(), kind_of(secret.uses))


def lines_of(report: BreakInReport) -> list[str]:
    machines = [
        machine.name if machine.services is None else f"{machine.name} (only {' '.join(machine.services) or 'a node'})"
        for machine in report.removed_machines
    ]
    clients = [f"{client.name} ({', '.join(client.roles)})" for client in report.clients]
    lines = [
        _REPLACED,
        f"Removed machines: {', '.join(machines) or 'none'}",
        f"Removed backup recipients: {len(report.removed_recipients)}",
        f"Revoked API keys: {', '.join(report.revoked_api_keys) or 'none'}",
        f"Revoked clients: {', '.join(clients) or 'none'}",
        *(f"Turned off until you confirm it: [{table}] {where}" for table, where in report.unconfirmed.items()),
        "No link or PIN is sent to an email address until you or your directory have confirmed it.",
        "The secrets and tokens in the last readable state count as exposed, also if this restore has undone them.",
        "Never use any other password, key, PIN or token from the time of the break-in again: Watchword can't tell.",
    ]
    return [*map(one_line, lines)]
