"""Creates WebAuthn options for browsers, and verifies their responses outside the log, as for PINs.

A challenge consists of the minute after which it expires, random bytes, and a keyed digest of both and of its purpose.
Any node can therefore verify a response, and nothing is stored until it arrives.

The Watchword app has its own origin. Signatures made there are valid only for the app, and others are not valid for it.
The same holds for a console with `console_url`, and for each plug-in, whose challenges are also for one user only.

A sign-in challenge also names the roles of the service that asked for it, in place of some random bytes. So the console
accepts no challenge of the portal.
"""

import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import partial
from hashlib import blake2b, sha256
from hmac import compare_digest
from typing import Any, Final

import msgspec
from cryptography.exceptions import InvalidSignature
from fido2.cose import ES256, RS256, EdDSA
from fido2.server import Fido2Server, reject_cross_origin
from fido2.utils import websafe_encode
from fido2.webauthn import (
    AttestedCredentialData,
    AuthenticationResponse,
    AuthenticatorData,
    PublicKeyCredentialParameters,
    PublicKeyCredentialRpEntity,
    PublicKeyCredentialType,
    PublicKeyCredentialUserEntity,
    RegistrationResponse,
    ResidentKeyRequirement,
    UserVerificationRequirement,
)

from cluster.services import limits
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind, invalid
from cluster.services.sign_in.hashing import HashPool
from cluster.services.sign_in.sign_ins import RequestContext
from cluster.state.app import app_devices
from cluster.state.app.records import APP_DEVICES
from cluster.state.apply import State
from cluster.state.core import expiring
from cluster.state.core.names import fold_name
from cluster.state.core.records import AccessContext, Role
from cluster.state.core.store import REQUEST_KEY, SINGLE
from cluster.state.rules import enforcement
from cluster.state.sessions.records import Proof
from cluster.state.settings.records import Settings
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.commands import PasskeyFacts
from cluster.state.site import console_origin
from cluster.state.site.records import PLUGIN_ORIGINS, PluginOrigins
from cluster.state.tokens.passkeys import digest_of, handle_of, token_id_of
from cluster.state.tokens.records import TOKENS, Token, TokenType
from cluster.state.users.records import USERS

CHALLENGE_MS: Final = 5 * 60 * 1000
_RANDOM_BYTES: Final = 16
_MAC_BYTES: Final = 16
_CHALLENGE_BYTES: Final = expiring.MINUTE_BYTES + _RANDOM_BYTES + _MAC_BYTES
_SIGN_IN: Final = b"get"
_MARK: Final = b"role"  # the next byte has a bit for each role of the service
_ROLE_BITS: Final = {Role.FRONTEND: 1, Role.PORTAL: 2, Role.CONSOLE: 4}
_VISIT: Final = b"visit"  # opening the app
_APPROVAL: Final = "watchword approval"
_COMPUTER: Final = re.compile(r"[\w-]{1,15}")  # a NetBIOS name, which no browser's origin can match
_ALGORITHMS: Final = (ES256.ALGORITHM, EdDSA.ALGORITHM, RS256.ALGORITHM)
_encode: Final = msgspec.msgpack.Encoder().encode
# The exceptions that `json` and `fido2` raise for a malformed response.
_MALFORMED: Final = (ValueError, KeyError, TypeError, AttributeError, IndexError, RecursionError, NotImplementedError)


@dataclass(frozen=True, slots=True, repr=False)
class CheckedAssertion:
    """A checked sign-in response. `facts` is the `generated` part of VerifyPasskey."""

    token_id: str
    challenge: bytes
    facts: bytes


@dataclass(frozen=True, slots=True, repr=False)
class NewPasskey:
    """A verified registration response: see AddPasskey."""

    credential: bytes
    domain: str
    challenge: bytes
    synced: bool
    facts: bytes  # the `generated` part: whether the passkey can be synced


class Passkeys:
    """Creates options and verifies responses. Its methods raise only CallError."""

    def __init__(
        self,
        gateway: StateGateway,
        hashes: HashPool,
        random_bytes: Callable[[int], bytes],
        wall_ms: Callable[[], int],
    ) -> None:
        self._gateway = gateway
        self._hashes = hashes
        self._random_bytes = random_bytes
        self._wall_ms = wall_ms

    def sign_in_options(self, client: str) -> str:
        """Return sign-in options for any user. They list no credentials, so they do not reveal which users exist."""
        bits = sum(_ROLE_BITS.get(each, 0) for each in self._gateway.state.roles_of(client))
        options, _ = self._make_verifier().authenticate_begin(
            challenge=self._make_challenge(_SIGN_IN, _MARK + bytes([bits])),
            user_verification=UserVerificationRequirement.REQUIRED,
        )
        return json.dumps(dict(options.public_key))

    def plugin_options(self, user_id: str, access: AccessContext) -> str:
        """Return options that list the user's passkeys for a plug-in, or an empty string if none works there."""
        state = self._gateway.state
        place = msgspec.structs.replace(access, key=fold_name(access.key))
        if not place.password or state.read_packed(PLUGIN_ORIGINS, place.key.encode()) is None:
            return ""
        rule = enforcement.verdict_at(state, state.access_rules, place, user_id, state.position.stamp_ms).rule
        passkeys = [
            passkey
            for passkey in working_factors.active_passkeys(state, user_id.encode())
            if enforcement.counts_for(rule, passkey)
        ]
        if not passkeys or enforcement.refusal(rule, Proof.PASSKEY):
            return ""
        options, _ = self._make_verifier().authenticate_begin(
            credentials=[AttestedCredentialData(each.secret) for each in passkeys],
            challenge=self._make_challenge(_plugin_purpose(place.key, user_id)),
            user_verification=UserVerificationRequirement.REQUIRED,
        )
        return json.dumps(dict(options.public_key))

    def visit_options(self) -> str:
        """Options for opening the app on any device."""
        options, _ = self._make_verifier(in_app=True).authenticate_begin(
            challenge=self._make_challenge(_VISIT), user_verification=UserVerificationRequirement.REQUIRED
        )
        return json.dumps(dict(options.public_key))

    def approval_options(self, token: Token, question_id: str, application: str) -> str:
        """Return options for an approval by this device. Their challenge assumes that no number is needed."""
        options, _ = self._make_verifier(in_app=True).authenticate_begin(
            credentials=[AttestedCredentialData(token.secret)],
            challenge=approval_challenge(question_id, application, ""),
            user_verification=UserVerificationRequirement.REQUIRED,
        )
        return json.dumps(dict(options.public_key))

    def activation_options(self, user_id: str, code: bytes) -> str:
        """Return options for the passkey of a new app device. `code` is the digest of its activation code."""
        options, _ = self._make_verifier(in_app=True).register_begin(
            PublicKeyCredentialUserEntity(id=app_devices.handle_of(code), name=user_id, display_name=user_id),
            resident_key_requirement=ResidentKeyRequirement.REQUIRED,
            user_verification=UserVerificationRequirement.REQUIRED,
            challenge=self._make_challenge(code),
        )
        return json.dumps(dict(options.public_key))

    def creation_options(self, user_id: str, session: bytes) -> str:
        """Options for a new passkey of this user, in this session."""
        state = self._gateway.state
        user = state.read(USERS, user_id.encode())
        assert user is not None, "a session belongs to a user"
        tokens = (state.read(TOKENS, each.encode()) for each in user.token_ids)
        credentials = [
            AttestedCredentialData(token.secret) for token in tokens if token and token.type is TokenType.PASSKEY
        ]
        options, _ = self._make_verifier().register_begin(
            PublicKeyCredentialUserEntity(id=handle_of(state, user_id, user), name=user_id, display_name=user_id),
            credentials=credentials,
            resident_key_requirement=ResidentKeyRequirement.REQUIRED,
            user_verification=UserVerificationRequirement.REQUIRED,
            challenge=self._make_challenge(session),
        )
        return json.dumps(dict(options.public_key))

    async def check(self, text: str, origin: RequestContext, role: Role) -> CheckedAssertion:
        """Check the response to a sign-in at a service with this role, or to opening the app, whose role is RELAY.

        Raises INVALID_ARGUMENT if it is malformed.
        """
        state = self._gateway.state
        in_app = role is Role.RELAY
        application = fold_name(origin.access.key)
        plugin = state.read(PLUGIN_ORIGINS, application.encode()) if role is Role.FRONTEND else None
        server = self._make_verifier(in_app=in_app, in_console=role is Role.CONSOLE, plugin=plugin)
        parsed = _parse_response(text)

        def verify() -> CheckedAssertion:
            response = AuthenticationResponse.from_dict(parsed)
            challenge = response.response.client_data.challenge
            token_id = token_id_of(response.raw_id)
            token = state.read(TOKENS, token_id.encode())
            if token is None or token.type is not TokenType.PASSKEY:
                return CheckedAssertion(token_id, expiring.key_of(challenge), _encode(PasskeyFacts(False)))
            if plugin:
                purpose = _plugin_purpose(application, token.user_id)
            elif in_app:
                purpose = _VISIT
            else:
                purpose = _SIGN_IN
            owner = state.read(APP_DEVICES, token_id.encode()) or state.read(USERS, token.user_id.encode())
            handle = response.response.user_handle
            right = (
                self._is_own_challenge(challenge, purpose)
                and (not handle or (owner is not None and compare_digest(handle, owner.handle)))
                and (purpose != _SIGN_IN or _was_asked_by(challenge, role))  # the others have one kind of asker
            )
            try:
                server.authenticate_complete(
                    _expected_state(challenge), [AttestedCredentialData(token.secret)], response
                )
            except ValueError, InvalidSignature:
                right = False
            facts = PasskeyFacts(right, digest_of(token.secret), response.response.authenticator_data.counter)
            return CheckedAssertion(token_id, expiring.key_of(challenge), _encode(facts))

        return await self._run(verify, origin)

    async def check_approval(
        self, text: str, token: Token, signed: tuple[str, str, str], origin: RequestContext
    ) -> PasskeyFacts:
        """Check whether this device has signed an approval. `signed` has the arguments of `approval_challenge`."""
        server = self._make_verifier(in_app=True)
        parsed = _parse_response(text)

        def verify() -> PasskeyFacts:
            response = AuthenticationResponse.from_dict(parsed)
            expected = _expected_state(approval_challenge(*signed))
            try:
                server.authenticate_complete(expected, [AttestedCredentialData(token.secret)], response)
            except ValueError, InvalidSignature:
                return PasskeyFacts(False, digest_of(token.secret))
            return PasskeyFacts(True, digest_of(token.secret), response.response.authenticator_data.counter)

        return await self._run(verify, origin)

    async def check_new(
        self, text: str, session: bytes, origin: RequestContext, *, in_app: bool = False
    ) -> NewPasskey | None:
        """Verify a registration response. Returns None if it is invalid; raises INVALID_ARGUMENT if malformed.

        `session` is the session for which the options were created, or in the app the digest of the activation code.
        """
        server = self._make_verifier(in_app=in_app)
        domain = self._gateway.state.settings.passkey_domain
        parsed = _parse_response(text)

        def verify() -> NewPasskey | None:
            response = RegistrationResponse.from_dict(parsed)
            challenge = response.response.client_data.challenge
            try:
                authenticator_data: AuthenticatorData = server.register_complete(_expected_state(challenge), response)
            except ValueError, InvalidSignature:
                return None
            if authenticator_data.credential_data is None or not self._is_own_challenge(challenge, session):
                return None
            synced = bool(authenticator_data.flags & AuthenticatorData.FLAG.BS)
            facts = bytes([bool(authenticator_data.flags & AuthenticatorData.FLAG.BE)])
            return NewPasskey(
                bytes(authenticator_data.credential_data), domain, expiring.key_of(challenge), synced, facts
            )

        return await self._run(verify, origin)

    async def _run[T](self, work: Callable[[], T], origin: RequestContext) -> T:
        try:
            return await self._hashes.run(work, 1, origin.client, origin.deadline)
        except _MALFORMED:
            raise _malformed_error() from None

    def _make_verifier(
        self, *, in_app: bool = False, in_console: bool = False, plugin: PluginOrigins | None = None
    ) -> Fido2Server:
        """Return a verifier that accepts only the origins of the app, the console, a plug-in or the other pages."""
        settings = self._gateway.state.settings
        domain = settings.passkey_domain
        if not domain:
            raise CallError(ErrorKind.NO_PASSKEY_DOMAIN)
        if in_app and not settings.app_address:
            raise CallError(ErrorKind.NO_APP_ADDRESS)
        origins = origins_of(settings, in_app=in_app)
        if console := console_origin.url_of(self._gateway.state):
            origins = frozenset({console}) if in_console else origins - {console}
        server = Fido2Server(
            PublicKeyCredentialRpEntity(id=domain, name=settings.issuer),
            verify_origin=partial(_is_of_plugin, plugin) if plugin else origins.__contains__,
            verify_top_origin=reject_cross_origin,
        )
        server.allowed_algorithms = [
            PublicKeyCredentialParameters(type=PublicKeyCredentialType.PUBLIC_KEY, alg=each) for each in _ALGORITHMS
        ]
        server.timeout = CHALLENGE_MS
        return server

    def _make_challenge(self, purpose: bytes, mark: bytes = b"") -> bytes:
        state = self._gateway.state
        until_ms = max(self._wall_ms(), state.position.stamp_ms) + CHALLENGE_MS
        head = expiring.minute_after(until_ms) + mark + self._random_bytes(_RANDOM_BYTES - len(mark))
        return head + _mac(state, head, purpose)

    def _is_own_challenge(self, challenge: bytes, purpose: bytes) -> bool:
        """Return whether a node of this cluster created the challenge for this purpose, since the last restore."""
        head = challenge[:-_MAC_BYTES]
        mac = challenge[-_MAC_BYTES:]
        return len(challenge) == _CHALLENGE_BYTES and compare_digest(mac, _mac(self._gateway.state, head, purpose))


def _plugin_purpose(application: str, user_id: str) -> bytes:
    """Return the purpose of a plug-in's challenge, which is for one user only."""
    return _encode(("plug-in", application, user_id))


def _is_of_plugin(plugin: PluginOrigins, origin: str) -> bool:
    """Whether an origin is one of the plug-in's. At Windows logon, the origin is the computer's name."""
    if _COMPUTER.fullmatch(origin):
        return any(fnmatchcase(origin.upper(), each.upper()) for each in plugin.computers)
    return origin in map(as_origin, plugin.urls)


def _was_asked_by(challenge: bytes, role: Role) -> bool:
    """Whether a service with this role asked for the challenge."""
    rest = challenge[expiring.MINUTE_BYTES :]
    return rest.startswith(_MARK) and bool(rest[len(_MARK)] & _ROLE_BITS[role])


def as_origin(url: str) -> str:
    """The URL as browsers write an origin: without the default port."""
    return url.removesuffix(":443" if url.startswith("https:") else ":80")


def origins_of(settings: Settings, *, in_app: bool) -> frozenset[str]:
    """The origins at which passkeys are accepted, in the app or on the other pages.

    Stored by 0.4.0: a setting may have the default port. It is ignored, unless the app would then share
    its origin with another page: what a passkey signs in the app must not sign in anywhere else.
    """
    pages = settings.passkey_origins.split() or [f"https://{settings.passkey_domain}"]
    app = [settings.app_address]
    own_urls = app if in_app else pages
    other_urls = pages if in_app else app
    without_default_port = set(map(as_origin, own_urls)) - set(map(as_origin, other_urls))
    return frozenset({*own_urls, *without_default_port} - {""})


def approval_challenge(question_id: str, application: str, number: str) -> bytes:
    """Return the challenge that a device signs to approve, as described in `Question.passkey_options`."""
    parts = (part.encode() for part in (_APPROVAL, question_id, application, number))
    return sha256(b"".join(len(part).to_bytes(4, "big") + part for part in parts)).digest()


def _mac(state: State, head: bytes, purpose: bytes) -> bytes:
    key = state.read(REQUEST_KEY, SINGLE)
    assert key is not None, "every state has one"
    made_for = state.identity.incarnation_id.encode() + head + purpose
    return blake2b(made_for, key=key.key, person=b"passkey asked", digest_size=_MAC_BYTES).digest()


def _expected_state(challenge: bytes) -> Mapping[str, Any]:
    """Return the state against which `fido2` verifies the response. `_is_own_challenge` checks the challenge."""
    return {
        "challenge": websafe_encode(challenge),
        "user_verification": UserVerificationRequirement.REQUIRED,
        "allowed_algorithms": list(_ALGORITHMS),
    }


def _parse_response(text: str) -> Mapping[str, Any]:
    if not 0 < len(text) <= limits.PASSKEY_CHARACTERS_MAX:
        raise _malformed_error()
    try:
        parsed = json.loads(text)
    except ValueError, RecursionError:
        raise _malformed_error() from None
    if not isinstance(parsed, dict):
        raise _malformed_error()
    return parsed


def _malformed_error() -> CallError:
    return invalid("passkey", "must be the result of toJSON() of the browser's credential, as text")
