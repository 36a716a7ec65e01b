"""Reads and writes the files of a profile that change with the certificate authority."""

from datetime import UTC, datetime

from agent.machine.client_files import replace_certificate
from cluster.node.certificates.replacement import HeldCertificates
from watchword.credentials import load_credentials
from watchword.profile import Profile


def read_held_certificates(profile: Profile) -> HeldCertificates:
    """The profile's roots and certificate. Raises CredentialsError."""
    credentials = load_credentials(profile, datetime.now(UTC))
    return HeldCertificates(credentials.ca, (credentials.certificate,))


def write_held(profile: Profile, held: HeldCertificates) -> None:
    """Replace the profile's roots and certificate. Raises CredentialsError.

    The roots go last, because they tell a later attempt that something is left to do.
    """
    replace_certificate(profile.certificate_file, held.chains[0])
    replace_certificate(profile.ca_file, held.roots)
