"""`watchword up --web`: adds the pages, the app, email and push notifications to the site, and the agent runs them.

    DIR/web/addresses.json    the addresses for browsers, plug-ins and a stand-in for Microsoft Entra ID
    DIR/web/apps.json         the authenticator secrets of the demo users in users.py
    DIR/web/NAME-secret       the client secrets of the demo's sample applications
    DIR/web/web.pem web.key   copies of the site's certificate from the cluster's root, and of its key
    DIR/web/stand-in.pem      the stand-in's key; the site has only its public part
    DIR/app/chromium          starts a browser that trusts the certificate

Stored by 0.2.0: entra.pem, state.key and plugin-secret in DIR/web. They are the first values of the site's secrets.

The pages have two names with one certificate: `https://127.0.0.1:PORT`, the `base` in addresses.json, and
`https://localhost:PORT`, to which browsers are redirected from there, since passkeys need a host name.
"""

import os
import shlex
import ssl
from base64 import b64encode
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cache, partial
from hashlib import sha256
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_pem_private_key

from agent.certificates import is_due
from agent.directory import profile_path
from cluster.node.bootstrap import CA_FILE
from cluster.node.certificates.x509 import Credential, issue_server
from cluster.node.clock import system_wall_ms
from cluster.state.site.records import SIGNING_KEYS
from demo import agent
from demo.files import NAME, ROOT_KEY_FILE, DevelopmentDirectory
from demo.mail import BOX
from demo.site import add_missing
from demo.tour.application import SAMPLES, Sample
from demo.users import PLUGIN, SAMPLE_PLUGIN, VPN_GROUP, VPN_MEMBER, prepare_users
from frontends.site import reading, services
from tools.nodes.development_layout import LOOPBACK, SIMULATORS
from tools.output import shown_path
from tools.site import changes
from watchword.errors import FailedPrecondition, InvalidArgument, NotFound
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.settings_pb2 import Settings

TENANT: Final = "7a0c0de0-0000-4000-8000-000000000001"
CLIENT: Final = "7a0c0de0-0000-4000-8000-000000000002"
STAND_IN_KEY: Final = "development"
ADDRESSES_FILE: Final = "addresses.json"
APPS_FILE: Final = "apps.json"
LOCKOUT_THRESHOLD: Final = 30
# The names of secrets:
CERTIFICATE = "development-certificate"
KEY = "development-key"
STAND_IN = "development-stand-in"
FILES_OF_0_2_0: Final = {
    PLUGIN: "plugin-secret",
    SIGNING_KEYS["entra"]: "entra.pem",
    services.SIGNING_STATE: "state.key",
    services.APP_STATE: "state.key",
}


@dataclass(frozen=True, slots=True)
class DevelopmentWeb:
    """The pages of a development cluster. `base` is their URL for programs, and `url` the one that browsers use.

    `demo` is the URL of the demo page, if it is served.
    """

    place: DevelopmentDirectory
    directory: Path
    base: str
    url: str
    app: str
    demo: str

    @classmethod
    def make(cls, place: DevelopmentDirectory, *, with_demo: bool) -> DevelopmentWeb:
        """Create the directories."""
        port = place.layout.web_port
        app_port = place.layout.app_port
        for name in ("web", "app"):
            (place.path / name).mkdir(mode=0o700, exist_ok=True)
        urls = (f"https://{LOOPBACK}:{port}", f"https://{NAME}:{port}", f"https://{NAME}:{app_port}")
        return cls(place, place.path / "web", *urls, f"http://{place.layout.demo}" if with_demo else "")

    def lines(self) -> list[str]:
        """What `watchword up` prints about the pages."""
        return [
            f"portal   {self.url}",
            f"console  {self.url}/console",
            "         Sign in as helpdesk or operator, with a code from the mailbox.",
            f"api      {self.base}/api/v1/openapi.json",
            f"further  {shown_path(self.directory / ADDRESSES_FILE)} has the addresses for programs.",
            f"mailbox  {self.url}/mailbox",
            f"app      {self.app}",
            f"         {shown_path(self.place.path / 'app' / 'chromium')} {self.app} allows passkeys.",
        ]

    def answers(self) -> bool:
        """Whether the demo's page and Watchword's own pages can be opened."""
        import httpx

        tls = ssl.create_default_context(cafile=self.place.path / CA_FILE)
        try:
            with httpx.Client(verify=tls, trust_env=False, timeout=2.0) as http:
                return all(http.get(each).is_success for each in (f"{self.demo}/", f"{self.base}/health"))
        except httpx.HTTPError:
            return False

    async def prepare(self, client: InternalClient) -> dict[str, Any]:
        """Complete the site and the settings, and add the demo users. Returns further options for the agent."""
        issued = cache(self._issue_certificate)
        first_values: dict[str, Callable[[], bytes]] = {
            **{name: partial(changes.new_value, name) for name in (PLUGIN, *(each.key for each in SAMPLES))},
            CERTIFICATE: lambda: issued().chain_pem,
            KEY: lambda: issued().key_pem,
            STAND_IN: self._stand_in_keys,
        }
        earlier = {name: self.directory / file for name, file in FILES_OF_0_2_0.items()}
        first_values |= {name: file.read_bytes for name, file in earlier.items() if file.exists()}
        wanted = self._tables()
        await add_missing(client, wanted, first_values)
        async with InternalClient(load_profile(profile_path(self.place.path / agent.DIRECTORY))) as machine:
            delivery = await machine.deliver_site()
        secrets = {each.name: each.value for each in delivery.secrets}
        if CERTIFICATE in secrets and self._needs_renewal(secrets[CERTIFICATE]):
            for name in (CERTIFICATE, KEY):
                secrets[name] = first_values[name]()
                await changes.store_secret(client, name, secrets[name])
        tables = reading.parse_site_file(delivery.file)
        self._write_files(tables, secrets)
        await self._complete_settings(client)
        if not (self.directory / APPS_FILE).exists():
            apps = await prepare_users(client, SAMPLE_PLUGIN if self.demo else "VPN")
            _write(self.directory / APPS_FILE, msgspec.json.encode(apps))
        if urlsplit(tables["web"]["address"]).hostname not in {NAME, LOOPBACK}:
            return {}  # the mailbox refuses to run where other machines might read it
        options: dict[str, dict[str, Any]] = {
            "mailbox": {"directory": str(self.place.path / "mail" / BOX), "apps": str(self.directory / APPS_FILE)}
        }
        if self.demo:
            with suppress(NotFound, FailedPrecondition):  # the user was deleted, or an upgrade is not finished
                await client.set_membership(VPN_MEMBER, VPN_GROUP, member=True)
            options["mailbox"] |= {"demo_port": self.place.layout.demo.port, "samples": self.place.has_samples}
        return options

    def _tables(self) -> reading.Tables:
        server = self.place.layout.mail_server
        stand_in = self._stand_in() | {"keys_file": f"secret:{STAND_IN}"}
        plugin = {"kind": "plugin", "secret": f"secret:{PLUGIN}", "networks": [LOOPBACK, agent.LOOPBACK_V6]}
        return {
            "web": {"address": self.url, "certificate_file": f"secret:{CERTIFICATE}", "key": f"secret:{KEY}"},
            "portal": {},
            "console": {},
            "api": {},
            "app": {"address": self.app, "store_app": True},
            "push": {"contact": "mailto:watchword@example.org"},
            "mail": {
                "sender": "Watchword <watchword@example.org>",
                "server": {"host": server.host, "port": server.port, "tls": "none"},
                "enrolment": {"url": f"{self.base}/enrol"},
            },
            "applications": {
                PLUGIN: plugin | ({"application": SAMPLE_PLUGIN} if self.demo else {}),
                "entra": {"kind": "entra", "tenant_id": TENANT, "client_id": CLIENT, "stand_in": stand_in},
                **{each.key: self._sample_application(each) for each in SAMPLES if self.demo},
            },
        }

    def _sample_application(self, sample: Sample) -> reading.Tables:
        """`company` adds single sign-on and the logout, which have to wait for the end of an upgrade."""
        return {
            "kind": "oidc",
            "name": sample.name,
            "secret": f"secret:{sample.key}",
            "redirect_uris": [f"{self.demo}{sample.callback}"],
            "first_factor": "directory",
            "subject": "permanent_id",
        }

    def _stand_in(self) -> dict[str, str]:
        entra = f"https://{LOOPBACK}:{self.place.layout.web_port + 1}"
        return {"issuer": f"{entra}/{TENANT}/v2.0", "redirect_uri": f"{entra}/common/federation/externalauthprovider"}

    def _stand_in_keys(self) -> bytes:
        """Return the stand-in's public key as a JWK set. The key is generated if there is none."""
        from joserfc.jwk import RSAKey

        from frontends.web.signing import new_key_file

        file = self.directory / "stand-in.pem"
        if not file.exists():
            _write(file, new_key_file("Watchword development", datetime.now(UTC)))
        key = load_pem_private_key(file.read_bytes(), None).public_key()
        public = RSAKey.import_key(key, {"kid": STAND_IN_KEY, "use": "sig"})  # type: ignore[arg-type]
        return msgspec.json.encode({"keys": [public.as_dict()]})

    def _issue_certificate(self) -> Credential:
        """Raises InvalidArgument if the root's key is missing."""
        try:
            root = Credential(*((self.place.path / name).read_bytes() for name in (CA_FILE, ROOT_KEY_FILE)))
        except OSError as error:
            problem = f"{error.filename} can't be read, and --web needs it"
            raise InvalidArgument(problem, advice="put it back, or omit --web") from error
        return issue_server(root, (LOOPBACK, NAME, agent.LOOPBACK_V6, SIMULATORS), system_wall_ms())

    def _needs_renewal(self, chain: bytes) -> bool:
        """Whether the certificate is due, and the cluster's root has issued it and can do so again."""
        root = x509.load_pem_x509_certificate((self.place.path / CA_FILE).read_bytes())
        try:
            is_ours = x509.load_pem_x509_certificate(chain).issuer == root.subject
        except ValueError:  # the agent reports that
            return False
        return is_ours and is_due(chain, datetime.now(UTC)) and (self.place.path / ROOT_KEY_FILE).exists()

    async def _complete_settings(self, client: InternalClient) -> None:
        settings = await client.get_settings()
        wanted = Settings()
        if not settings.passkey_domain:
            wanted.passkey_domain = NAME
            wanted.passkey_origins = self.url
        if not settings.app_address and settings.passkey_domain in {"", NAME}:
            wanted.app_address = self.app
        if not settings.console_code_alone:
            wanted.console_code_alone = True
        if self.demo and not (self.directory / APPS_FILE).exists():  # the demo's directory locks no accounts
            wanted.directory_lockout_threshold = LOCKOUT_THRESHOLD
        if wanted.ListFields():
            await client.set_settings(wanted)

    def _write_files(self, tables: reading.Tables, secrets: dict[str, bytes]) -> None:
        """Write what other programs need to know, with the site's present secrets."""
        from frontends.entra.service import DISCOVERY
        from frontends.plugins.service import PREFIX

        def value_of(table: reading.Tables, option: str) -> bytes:
            return secrets.get(table.get(option, "").removeprefix(reading.PREFIX), b"")

        certificate = self.directory / "web.pem"
        _write(certificate, value_of(tables["web"], "certificate_file"))
        _write(self.directory / "web.key", secrets.get(KEY, b""))
        for sample in (each for each in SAMPLES if self.demo and each.key in tables["applications"]):
            _write(self.directory / sample.secret_file, value_of(tables["applications"][sample.key], "secret"))
        plugin = value_of(tables["applications"][PLUGIN], "secret").decode(errors="replace").strip()
        addresses = {
            "base": self.base,
            "mailbox": f"{self.base}/mailbox",
            "plugin": f"{self.base}{PREFIX}{plugin}",
            "certificate_file": str(certificate),
            "entra_discovery": f"{self.url}{DISCOVERY}",
            "entra_client_id": CLIENT,
            "entra_tenant_id": TENANT,
            **{f"entra_{name}": value for name, value in self._stand_in().items()},
            "entra_key_id": STAND_IN_KEY,
            "entra_private_key_file": str(self.directory / "stand-in.pem"),
            "app": self.app,
        }
        _write(self.directory / ADDRESSES_FILE, msgspec.json.format(msgspec.json.encode(addresses)) + b"\n")
        with suppress(ValueError):  # an operator has removed the certificate
            _write_browser(self.place.path / "app", key_digest(certificate))


def _write_browser(directory: Path, digest: str) -> None:
    """Write a script that opens a page in a browser that trusts the certificate, which passkeys need."""
    words = [f"--user-data-dir={directory / 'browser'}", f"--ignore-certificate-errors-spki-list={digest}"]
    script = directory / "chromium"
    script.write_text(
        '#!/bin/sh\n[ $(id -u) -ne 0 ] || set -- --no-sandbox "$@"\n'
        f'exec "$(command -v chromium || command -v google-chrome || echo chromium)" {shlex.join(words)} "$@"\n'
    )
    script.chmod(0o700)


def key_digest(certificate: Path) -> str:
    """Return the public key digest that makes Chromium trust a certificate."""
    key = x509.load_pem_x509_certificate(certificate.read_bytes()).public_key()
    return b64encode(sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)).digest()).decode()


def _write(path: Path, contents: bytes) -> None:
    """Write a file that only its owner can read."""
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "wb") as file:
        file.write(contents)
