"""What a restore after a break-in has removed, and what only the operator can do. It is pure.

No list is shortened, since a single entry may be the intruder's.
"""

from collections.abc import Iterator, Sequence
from typing import Final, Literal

from msgspec import Struct

from cluster.services.site.file_facts import facts_of, tables_in, texts_of, unconfirmed_in
from cluster.state.api_keys.records import API_KEYS
from cluster.state.app.records import STORE_APP_KEY
from cluster.state.apply import State
from cluster.state.clients.records import ROLES
from cluster.state.core.names import client_name
from cluster.state.rekeyed_state import signing_keys
from cluster.state.site import saml_keys
from cluster.state.site.declarations import CONFIRMED, services_at
from cluster.state.site.records import GENERATED, MACHINES, SECRETS, SIGNING_KEYS, saml_key_of
from cluster.state.staff.records import STAFF
from frontends.site import schema
from tools.install.kits import CLIENT_PREFIX
from tools.restore.addresses import site_file_of
from tools.times import moment
from watchword.errors import one_line

SecretKind = Literal["application", "password", "file", "unused"]
STILL_OPEN: Final = (
    "THE INTRUDER CAN SIGN IN AS ANY USER until you have replaced the signing keys and the token secrets."
)
_REPLACED: Final = (
    "The key-encryption key, the certificate authority and Watchword's internal keys are new. No former key opens a new"
    " backup, and no former certificate reaches a node."
)
_OF_USERS: Final = (
    "Replace the token secrets and PINs of all users, beginning with the staff. Delete the passkeys and phone numbers"
    " that the intruder has added. The Watchword app shows notifications again once its user has opened it."
)
_CONFIRM: Final = (
    f"These stay off until you confirm them. If a destination is yours, set {CONFIRMED} = true in its table with"
    " `watchword site edit`:"
)
_PUBLIC_OPTIONS: Final = (schema.FILES - {"key"}) | schema.FOLDERS
_TO_DO: Final[dict[SecretKind, str]] = {
    "application": "Replace the applications' secrets with `watchword secret rotate NAME`, and enter them there:",
    "password": "Change these passwords and keys at their source, and store them with `watchword secret set NAME`:",
    "file": "Store these files again from your originals, since the intruder may have replaced them:",
    "unused": "Delete these unused secrets with `watchword secret remove NAME`, and change them if they work anywhere:",
}


class Machine(Struct, frozen=True):
    """`services` is None if it was allowed to run all of them."""

    name: str
    services: tuple[str, ...] | None


class StaffMember(Struct, frozen=True):
    user: str
    role: str
    since: int
    by: str


class Client(Struct, frozen=True):
    name: str
    roles: list[str]


class SigningKeyToRenew(Struct, frozen=True):
    """`application` is set for the key of a SAML application."""

    name: str
    application: str | None


class Secret(Struct, frozen=True):
    name: str
    kind: SecretKind


class Report(Struct, frozen=True):
    """The object `break_in` of --json, which docs/restore.md describes."""

    removed_machines: list[Machine]
    removed_recipients: tuple[str, ...]
    revoked_api_keys: list[str]
    staff: list[StaffMember]
    clients: list[Client]
    signing_keys: list[SigningKeyToRenew]
    secrets: list[Secret]
    unconfirmed: dict[str, str]
    destinations: list[str]
    has_store_app_key: bool


def report_of(state: State, cleaned_file: bytes, now_ms: int) -> Report:
    """`state` is that of the backup, and `cleaned_file` the site file that the restored cluster gets."""
    everything = services_at(state.identity.command_version)
    backups = tables_in(site_file_of(state)).get("backups")
    applications = {saml_key_of(each): each for each in saml_keys.applications(state)}
    return Report(
        removed_machines=[
            Machine(key.decode(), None if each.services == everything else each.services)
            for key in state.keys(MACHINES)
            if (each := state.read(MACHINES, key))
        ],
        removed_recipients=texts_of(backups, "recipients") if isinstance(backups, dict) else (),
        revoked_api_keys=[
            key.decode()
            for key in state.keys(API_KEYS)
            if (found := state.read(API_KEYS, key)) and found.is_valid(now_ms)
        ],
        staff=[
            StaffMember(key.decode(), role.role.value, role.since_ms, role.by)
            for key in state.keys(STAFF)
            if (role := state.read(STAFF, key))
        ],
        clients=[*_clients(state, now_ms)],
        signing_keys=[SigningKeyToRenew(name, applications.get(name)) for name in signing_keys(state)],
        secrets=[*_secrets(state)],
        unconfirmed=unconfirmed_in(cleaned_file),
        destinations=[*facts_of(b"", cleaned_file).added],
        has_store_app_key=bool(state.count(STORE_APP_KEY)),
    )


def _clients(state: State, now_ms: int) -> Iterator[Client]:
    """Root's profiles and the kit get new certificates by themselves."""
    for key in state.keys(ROLES):
        client, name = state.read(ROLES, key), client_name(key.decode())
        if client and client.is_current(now_ms) and not client.belongs_to_node and not name.startswith(CLIENT_PREFIX):
            yield Client(name, [each.value for each in client.roles])


def _secrets(state: State) -> Iterator[Secret]:
    for key in state.keys(SECRETS):
        if (secret := state.read(SECRETS, key)) and not key.decode().startswith(GENERATED):
            yield Secret(key.decode(), kind_of(secret.uses))


def kind_of(uses: Sequence[str]) -> SecretKind:
    """An option counts as a password unless it is known to be something else."""
    places = [each.partition(" ")[0] for each in uses]
    if not places:
        return "unused"
    if any(each.startswith("applications.") and each.endswith(".secret") for each in places):
        return "application"
    return "file" if all(each.rpartition(".")[2] in _PUBLIC_OPTIONS for each in places) else "password"


def lines_of(report: Report) -> list[str]:
    machines = [
        each.name if each.services is None else f"{each.name} (only {' '.join(each.services) or 'a node'})"
        for each in report.removed_machines
    ]
    lines = [
        _REPLACED,
        f"  Removed machines: {', '.join(machines) or 'none'}",
        f"  Removed backup recipients: {len(report.removed_recipients)}",
        f"  Revoked API keys: {', '.join(report.revoked_api_keys) or 'none'}",
        "",
        "What remains to be done; docs/ransomware.md has the details:",
    ]
    for number, (step, rows) in enumerate((each for each in _steps(report) if each[1] != []), 1):
        lines += [f"{number}. {step}", *(f"     {one_line(row)}" for row in rows or ())]
    return lines


def _steps(report: Report) -> Iterator[tuple[str, list[str] | None]]:
    """Each step with its list. One whose list is empty is left out."""
    staff = [f"{each.user}: {each.role} since {moment(each.since)}, by {each.by}" for each in report.staff]
    yield "Check the staff. Remove a role that you did not assign with `watchword user role USER none`:", staff
    yield "Look for the intruder's applications, rules and settings in the output of `watchword site show`.", None
    yield "Check that these servers and folders are yours. They receive passwords or other data:", report.destinations
    yield "Replace the signing keys:", [_replacement_of(each) for each in report.signing_keys]
    for kind, step in _TO_DO.items():
        yield step, [each.name for each in report.secrets if each.kind == kind]
    yield _OF_USERS, None
    if report.has_store_app_key:
        yield "Move the users of privacyIDEA Authenticator to another method. Their phones trust a stolen key.", None
    yield _CONFIRM, [f"[{table}] {destination}" for table, destination in report.unconfirmed.items()]
    clients = [f"{each.name}: {', '.join(each.roles)}" for each in report.clients]
    yield "These clients need new certificates. Add only those that you know, with `watchword client add`:", clients
    if report.revoked_api_keys:
        yield "Give your scripts new API keys with `watchword api-key add`.", None


def _replacement_of(key: SigningKeyToRenew) -> str:
    if key.application is not None:
        return f"watchword application prepare-key {key.application}; then activate-key"
    note = "; see docs/entra.md" if key.name == SIGNING_KEYS["entra"] else ""
    return f"watchword secret rotate {key.name}, twice{note}"
