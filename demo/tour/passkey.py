"""The simulated passkey of the demo's operator, since browsers refuse real ones under a test certificate.

The cluster makes no exception for it. It is enrolled at its first use, with the certificates in the demo's folder, and
its signatures are verified like any others.
"""

import asyncio
import secrets
import ssl
from hashlib import sha256
from typing import Final
from urllib.parse import urlencode

import httpx
from cryptography.hazmat.primitives.asymmetric import ec

from agent.directory import load_kept
from cluster.state.tokens.passkeys import token_id_of
from demo import agent
from demo.files import NAME
from demo.telephones.passkey import Browser
from demo.tour.application import NotSignedIn
from demo.tour.authenticators import Authenticators
from demo.web import DevelopmentWeb
from watchword.credentials import Credentials
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.self_service_pb2 import DEVICE_TYPE_PASSKEY

USER: Final = "operator"
TIMEOUT_S: Final = 30.0


class OperatorPasskey:
    def __init__(self, web: DevelopmentWeb, client: InternalClient, apps: Authenticators, tls: ssl.SSLContext) -> None:
        self._web = web
        self._client = client
        self._apps = apps
        self._tls = tls
        self._enrolling = asyncio.Lock()

    async def sign_in_url(self) -> str:
        """Return the URL that passes a new signature to the console. Raises NotSignedIn or WatchwordError."""
        seed = sha256(b"passkey" + self._apps.load_app(USER).byte_secret()).digest()  # so it survives a restart
        key = ec.derive_private_key(int.from_bytes(seed[:-1], "big"), ec.SECP256R1())
        passkey = Browser(self._web.url, sha256(seed).digest(), domain=NAME, key=key)
        async with self._enrolling:
            tokens = (await self._client.get_user(USER)).tokens
            if token_id_of(passkey.credential_id) not in {each.token_id for each in tokens}:
                await self._enroll(passkey)
        try:
            async with httpx.AsyncClient(verify=self._tls, timeout=TIMEOUT_S, trust_env=False) as http:
                options = (await http.get(f"{self._web.url}/console/passkey")).raise_for_status().text
        except httpx.HTTPError as error:
            raise NotSignedIn("The console is not responding. Try again in a moment.") from error
        return f"{self._web.url}/mailbox/passkey?{urlencode({'answer': passkey.get(options)})}"

    async def _enroll(self, passkey: Browser) -> None:
        """Do what the portal does for a user who gives a code and the directory password."""
        async with self._portal() as portal:
            code = await self._apps.unused_code(USER)
            session = (await portal.open_session(USER, passcode=code, application="portal")).session
            if not session:
                raise NotSignedIn(f"The code of {USER} was rejected. “watchword user show {USER}” says why.")
            await portal.begin_password(session=session, request_id=(begun := secrets.token_hex(16)))
            await portal.finish_password(begun, session=session)
            options = (await portal.add_device(session, DEVICE_TYPE_PASSKEY)).passkey_options
            await portal.confirm_device(session, passkey=passkey.create(options), name="Simulated passkey")
            await portal.close_session(session)

    def _portal(self) -> InternalClient:
        profile = load_profile(self._web.place.profile)
        kept = load_kept(self._web.place.path / agent.DIRECTORY)
        for services, (key, chain) in kept.certificates.items() if kept else ():
            if "portal" in services.split("+"):
                return InternalClient(profile, credentials=Credentials(profile.ca_file.read_bytes(), chain, key))
        raise NotSignedIn("The portal is not running yet. Try again in a moment.")
