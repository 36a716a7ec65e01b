"""The certificates of an agent and of its programs. Keys are made on this machine, and renewal is automatic."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec

from agent.directory import Kept
from agent.enrollment import enroll
from agent.machine.client_files import CA, key_pem, profile_text, replace_certificate, request_of, signed_request
from agent.machine.own_profiles import node_client
from agent.plans import Plan
from cluster.node.certificates.checks import is_under
from cluster.node.configuration.options import load_configuration
from frontends.site.services import NO_CLIENTS, PROFILE
from watchword.client import TIMEOUT_S
from watchword.credentials import load_credentials
from watchword.internal_client import InternalClient
from watchword.machines import machine_in
from watchword.profile import Profile


def is_due(chain: bytes, now: datetime) -> bool:
    """Whether two thirds of the certificate's time are over."""
    certificate = x509.load_pem_x509_certificates(chain)[0]
    begins = certificate.not_valid_before_utc
    ends = certificate.not_valid_after_utc
    return now > ends - (ends - begins) / 3


def is_of(chain: bytes, agent_chain: bytes) -> bool:
    """Whether a program's certificate belongs to this enrollment of the machine."""
    return _identity_in(chain).startswith(f"{_identity_in(agent_chain)}/")


def machine_name(profile: Profile) -> str:
    """The name of the machine whose agent has this profile."""
    return machine_in(_identity_in(profile.certificate_file.read_bytes()))


def _identity_in(chain: bytes) -> str:
    names = x509.load_pem_x509_certificates(chain)[0].extensions.get_extension_for_class(x509.SubjectAlternativeName)
    return names.value.get_values_for_type(x509.UniformResourceIdentifier)[0]


def program_profile(endpoints: Sequence[str]) -> bytes:
    return profile_text(endpoints, "client").encode()


async def enroll_by_node(config: Path, directory: Path) -> None:
    """Get the agent's first certificate with that of this machine's node. Raises NodeError or DatastoreError, too."""
    node = load_configuration(config)
    async with node_client(node, timeout_s=TIMEOUT_S) as client:
        await enroll(client, node.options.name, directory, (str(node.client),))


async def renew_own(client: InternalClient, profile: Profile) -> None:
    """Renew the agent's certificate if that is due."""
    if is_due(profile.certificate_file.read_bytes(), datetime.now(UTC)):
        answer = await client.issue_certificate((), request_of(profile.key_file))
        replace_certificate(profile.certificate_file, answer.certificate_chain)
        client.use_credentials(load_credentials(profile, datetime.now(UTC)))


async def add_certificate(plan: Plan, kept: Kept, profile: Profile, client: InternalClient | None) -> Plan | None:
    """The plan with its profile; None if it has no certificate and there is no `client`. `kept` gains a new one."""
    if plan.command in NO_CLIENTS:
        return plan
    name = "+".join(plan.services)
    key, chain = kept.certificates.get(name, (b"", b""))
    is_usable = bool(chain) and is_of(chain, profile.certificate_file.read_bytes())
    is_trusted = is_under(chain, profile.ca_file.read_bytes())  # the authority may have been replaced
    if client is not None and (not is_usable or not is_trusted or is_due(chain, datetime.now(UTC))):
        private = ec.generate_private_key(ec.SECP256R1())
        answer = await client.issue_certificate(plan.services, signed_request(private))
        key = key_pem(private)
        chain = answer.certificate_chain
        kept.certificates[name] = key, chain
    elif not is_usable:
        return None
    files = {
        PROFILE: program_profile(kept.endpoints or profile.endpoints),
        CA: profile.ca_file.read_bytes(),
        "client.pem": chain,
        "client.key": key,
    }
    return replace(plan, files=plan.files | files)
