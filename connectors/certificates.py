"""The certificates with which connectors and front ends identify themselves. SIGHUP reloads their profile."""

from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509

from watchword.client import TIMEOUT_S
from watchword.credentials import Credentials, load_credentials
from watchword.internal_client import InternalClient
from watchword.lookups import host_of, lookups
from watchword.pem_files import pem_of
from watchword.profile import Profile, load_profile
from watchword.reloading import on_reload, warn_before_expiry


def cluster_client(profile_file: Path, *, timeout_s: float = TIMEOUT_S, prefer_leader: bool = False) -> InternalClient:
    """Create a server's client of the cluster. Raises ProfileError or CredentialsError."""

    def read() -> tuple[Profile, Credentials]:
        profile = load_profile(profile_file)
        return profile, load_credentials(profile, datetime.now(UTC))

    def use(client: InternalClient, loaded: tuple[Profile, Credentials]) -> None:
        profile, credentials = loaded
        client.use_endpoints(profile.endpoints)
        for endpoint in profile.endpoints:
            lookups.begin(host_of(endpoint))
        client.use_credentials(credentials)
        advice = f"run `watchword client renew --profile {profile_file}`, then reload this server (SIGHUP)"
        warn_before_expiry(client, "profile", expiry_of(credentials.certificate), advice)

    lookups.load(profile_file.parent)  # what the agent knows
    profile, credentials = loaded = read()
    client = InternalClient(profile, timeout_s=timeout_s, credentials=credentials, prefer_leader=prefer_leader)
    use(client, loaded)
    on_reload(client, "profile", read, use)
    return client


def expiry_of(chain: bytes) -> datetime:
    """Return the expiry time of the first certificate in a chain. Raises UnusableFile."""
    try:
        return x509.load_pem_x509_certificate(pem_of(chain)).not_valid_after_utc
    except ValueError:  # OpenSSL accepts some certificates that cryptography can't parse; these get no warning
        return datetime.max.replace(tzinfo=UTC)
