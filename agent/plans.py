"""Turns what the cluster delivers into the files of a machine's programs. It is pure, and trusts no site file."""

from dataclasses import dataclass, field, replace
from pathlib import PurePath
from typing import Final

import msgspec

from agent.browser_certificates import derived_file
from agent.program_files import OPTIONS_FILE
from frontends.site import folders, services
from frontends.site.browsers import Derived
from frontends.site.machine_options import MachineOptions
from frontends.site.reading import PREFIX, SiteError, Tables, parse_site_file, plain, references_in, tables_in, uses_in
from frontends.site.texts import dump_toml
from frontends.web_server.options import UNIX
from watchword.v1.site_pb2 import Delivery

ACCESS: Final = ("addresses", "networks", "exempt_networks", "redirect_uris")  # of an application


@dataclass(frozen=True, slots=True)
class Plan:
    """All that decides how one program runs. It restarts when this changes. `files`: by their relative paths."""

    name: str
    command: str
    services: tuple[str, ...]
    listen: tuple[str, ...]
    files: dict[str, bytes] = field(repr=False)


def plans_of(delivery: Delivery, machine: MachineOptions, kept: PurePath) -> list[Plan]:
    """The programs, without their certificates. `kept`: for files that outlast a restart. Raises SiteError."""
    tables = services.validate_site_file(delivery.file)
    programs = services.programs_of(tables, delivery.services, machine, kept)
    return [plan_of(_without_undelivered_directory(program, delivery), delivery) for program in programs]


def _without_undelivered_directory(program: services.Program, delivery: Delivery) -> services.Program:
    """Leave out directories that OpenID Connect needs only by default, if their secrets were not delivered.

    Stored by 0.10.0: a revision that doesn't give those secrets to this service. Only the
    applications without `first_factor` then refuse sign-ins, and the machine's other services run.
    """
    oidc = program.options.get("oidc", {})
    needed = {reference.name for reference in references_in(oidc.get("ldap"))}
    is_delivered = needed <= {secret.name for secret in delivery.secrets}
    if is_delivered or any(client.get("first_factor") == "directory" for client in oidc["clients"]):
        return program
    remaining = {option: value for option, value in oidc.items() if option != "ldap"}
    return replace(program, options=program.options | {"oidc": remaining})


def plan_of(program: services.Program, delivery: Delivery) -> Plan:
    """Raises SiteError."""
    secrets = {each.name: each for each in delivery.secrets}
    with_previous = frozenset(each.name for each in delivery.secrets if each.previous)
    files = {OPTIONS_FILE: msgspec.json.encode(plain(program.options, with_previous), order="sorted")}
    for reference in references_in(program.options):
        if reference.name not in secrets:
            advice = "apply the site file with `watchword site apply`"
            raise SiteError(f"{program.name}: the secret {reference.name} was not delivered", advice=advice)
        value = secrets[reference.name].value
        if reference.kind == "folder":
            files |= {
                f"{reference.path}/{path}": contents
                for path, contents in folders.unpack_folder(reference.name, value).items()
            }
        else:
            files[reference.path] = derived_file(reference, value) if isinstance(reference, Derived) else value
        if reference.kind == "keys" and reference.name in with_previous:
            files[reference.previous_path] = secrets[reference.name].previous
    listen = tuple(each for each in program.options.get("listen", ()) if not each.startswith(UNIX))
    return Plan(program.name, program.command, program.services, listen, files)


def fallback(good: Delivery, failed: Delivery) -> Delivery:
    """What a machine runs after a change has failed: the last good revision, with the change's removals and secrets.

    Otherwise a mistake elsewhere in the file would bring back a removed application or address, or a leaked secret.
    """
    tables = parse_site_file(good.file)
    try:
        wanted = parse_site_file(failed.file)
    except SiteError:
        wanted = tables
    names = wanted["applications"] if isinstance(wanted.get("applications"), dict) else {}
    applications = tables.get("applications", {})
    kinds = {name: each.get("kind") for name, each in names.items() if isinstance(each, dict)}
    left = {name: each for name, each in applications.items() if kinds.get(name) == each["kind"]}
    left = _with_new_access(tables, left, failed)
    file = good.file if left == applications else dump_toml(tables | {"applications": left}).encode()
    secrets = {each.name: each for each in (*good.secrets, *failed.secrets)}
    moved = _moved_passwords(good, failed)
    secrets |= {each.name: each for each in good.secrets if each.name in moved}
    still = [each for each in good.services if each in failed.services]
    trial = good.trial if good.HasField("trial") else None
    return Delivery(revision=good.revision, file=file, services=still, secrets=secrets.values(), trial=trial)


def _with_new_access(tables: Tables, applications: Tables, failed: Delivery) -> Tables:
    """The applications with the failed change's secrets and addresses, unless that makes the site invalid."""
    delivered = {each.name for each in failed.secrets}
    changed = dict(applications)
    try:
        for name, application in services.validate_site_file(failed.file)["applications"].items():
            if name not in changed:
                continue
            changed[name] = {option: value for option, value in changed[name].items() if option not in ACCESS}
            changed[name] |= {option: application[option] for option in ACCESS if option in application}
            if (secret := application.get("secret")) and secret.name in delivered:
                changed[name]["secret"] = PREFIX + secret.name
        if changed != applications:
            services.validate_site_file(dump_toml(tables | {"applications": changed}).encode())
    except SiteError:
        return applications
    return changed


def _moved_passwords(good: Delivery, failed: Delivery) -> set[str]:
    """The secrets that the last good revision sends to a server for which the change's values are not meant."""
    before = _uses(good)
    after = _uses(failed)
    return {name for name, uses in before.items() if any(" at " in each for each in {*uses} - {*after.get(name, ())})}


def _uses(delivery: Delivery) -> dict[str, list[str]]:
    try:
        return uses_in(tables_in(delivery.file))
    except SiteError:
        return {}
