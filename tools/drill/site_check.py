"""Checks that a restored site is valid and complete. Its secrets stay in memory, and errors give only their names."""

from pathlib import PurePath

from agent.plans import plans_of
from cluster.state.core.context import Reads
from cluster.state.core.parts import content_of
from cluster.state.core.results import Refused
from cluster.state.site import revisions
from cluster.state.site.records import NEEDS, REVISIONS, SECRETS, Parts
from frontends.site import services
from frontends.site.machine_options import MachineOptions
from frontends.site.reading import SiteError
from watchword.v1.site_pb2 import DeliveredSecret, Delivery

_APPLY = "apply the site file again with `watchword site apply`, and make a new backup"


def has_site(state: Reads) -> bool:
    return revisions.head_of(state).revision > 0


def check_site(state: Reads) -> None:
    """Check that each service's configuration can be generated from the restored state. Raises SiteError."""
    revision = state.read(REVISIONS, revisions.key_of(revisions.head_of(state).revision))
    if revision is None:
        raise SiteError("the restored site file is missing", advice=_APPLY)
    file = _read_content(state, revision.parts, "the restored site file", _APPLY)
    needed = services.services_in(services.validate_site_file(file))
    secret_names = {}
    for service in needed:
        if (need := state.read(NEEDS, service.encode())) is None:
            raise SiteError(f"the restored cluster would not start the service {service}", advice=_APPLY)
        secret_names[service] = need.secrets
    secrets = {name: _read_secret(state, name) for needed_names in secret_names.values() for name in needed_names}
    machine = MachineOptions(haproxy=True)  # such a machine needs all that another one does
    for service in needed:
        delivered = [secrets[name] for name in secret_names[service]]
        plans_of(Delivery(file=file, services=[service], secrets=delivered), machine, PurePath())


def _read_secret(state: Reads, name: str) -> DeliveredSecret:
    what = f"the restored secret {name}"
    advice = f"run `watchword secret set {name}`, and make a new backup"
    if (secret := state.read(SECRETS, name.encode())) is None:
        raise SiteError(f"{what} is missing", advice=advice)
    value = _read_content(state, secret.parts, what, advice)
    previous = _read_content(state, secret.previous, what, advice)
    return DeliveredSecret(name=name, value=value, previous=previous)


def _read_content(state: Reads, parts: Parts, what: str, advice: str) -> bytes:
    try:
        return content_of(state, parts)
    except Refused:
        raise SiteError(f"{what} is incomplete", advice=advice) from None
