"""The StoreApp service for privacyIDEA Authenticator. It verifies the phone's signatures and creates the cluster's."""

import asyncio
from base64 import b32decode, b32encode
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from functools import lru_cache
from hashlib import blake2b
from typing import Any, Final

import msgspec
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
    load_der_private_key,
    load_der_public_key,
)
from grpc import aio

from cluster.services import limits
from cluster.services.app.activations import STORE_APP_PATH
from cluster.services.app.app import AppService, open_question
from cluster.services.core import fields
from cluster.services.core.deadline import budget_s
from cluster.services.core.gate import current_caller
from cluster.services.core.refusals import raise_if_refused
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.services.sign_in.hashing import HashPool
from cluster.state.app.commands import AnswerByKey, EnrollStoreApp
from cluster.state.app.records import STORE_APP_KEY, Answer
from cluster.state.app.store_app import serial_of
from cluster.state.challenges.records import Challenge, Expected
from cluster.state.core.results import Code, Reason
from cluster.state.core.store import SINGLE
from cluster.state.settings.records import Settings
from cluster.state.sign_in.commands import PasskeyFacts
from cluster.state.tokens.passkeys import digest_of
from cluster.state.tokens.records import TOKENS, Token, TokenStatus, TokenType
from watchword.v1 import store_app_pb2 as messages
from watchword.v1 import store_app_pb2_grpc
from watchword.v1.app_pb2 import ActivateResponse, AnswerResponse

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]

KEY_BITS: Final = 2_048
PHONE_KEY_BITS: Final = range(2_048, 8_193)
CLOCK_MS: Final = 60_000  # the maximum clock skew of a phone
CHOICES: Final = 9  # numbers that the app shows, in rows of three
SSL_VERIFY: Final = "1"
NOT_ME: Final = "unknown_trigger"
CAPABILITIES: Final = '{"decline_reason":true}'
_BAR: Final = "|"  # separates the signed strings
_encode: Final = msgspec.msgpack.Encoder().encode


class StoreAppService(store_app_pb2_grpc.StoreAppServicer):
    """Implements StoreApp. `wall_ms` is the node's clock, against which phones' timestamps are checked."""

    def __init__(self, gateway: StateGateway, app: AppService, hashes: HashPool, wall_ms: Callable[[], int]) -> None:
        self._gateway = gateway
        self._app = app
        self._hashes = hashes
        self._wall_ms = wall_ms

    async def EnrolPhone(self, request: messages.EnrolPhoneRequest, context: Context) -> messages.EnrolPhoneResponse:
        if _key_of(request.public_key) is None:
            raise invalid("public_key", f"must be an RSA key of {KEY_BITS:,} bits or more, in DER")
        digest, activation = await self._app.activation(request.code, context)
        if activation is None or request.serial != serial_of(digest):
            return messages.EnrolPhoneResponse(outcome=ActivateResponse.OUTCOME_CODE)
        has_key = self._gateway.state.read(STORE_APP_KEY, SINGLE) is not None
        own = b"" if has_key else await self._run(_new_key, context)
        command = EnrollStoreApp(digest, request.public_key)
        client = current_caller().identity
        result = await self._gateway.propose(command, request.request_id, client, budget_s(context.time_remaining), own)
        if (result.code, result.field) == (Code.FAILED_PRECONDITION, "tokens_per_user"):
            return messages.EnrolPhoneResponse(outcome=ActivateResponse.OUTCOME_FULL)
        raise_if_refused(result)
        if result.reason is not Reason.ACCEPTED:
            return messages.EnrolPhoneResponse(outcome=ActivateResponse.OUTCOME_CODE)
        public = _load_key(self._private_key()).public_key().public_bytes(Encoding.DER, PublicFormat.PKCS1)
        return messages.EnrolPhoneResponse(outcome=ActivateResponse.OUTCOME_ACTIVATED, public_key=public)

    async def ListSigned(self, request: messages.ListSignedRequest, context: Context) -> messages.ListSignedResponse:
        token = await self._token(request.serial, context)
        if abs(_ms_of(request.timestamp) - self._wall_ms()) > CLOCK_MS:
            raise invalid("timestamp", "the phone's clock is more than a minute off")
        if not await self._is_signed(token, request.signature, [request.serial, request.timestamp], context):
            raise invalid("signature", "must be made by the phone with this serial")
        state = await self._gateway.read_latest_state(context)
        now_ms = max(self._wall_ms(), state.position.stamp_ms)
        found = open_question(state, token.user_id, now_ms)
        if found is None:
            return messages.ListSignedResponse()
        question = question_of(token.user_id, *found, state.settings)
        private = self._private_key()
        return messages.ListSignedResponse(
            questions=[await self._run(lambda: _sign_question(question, request.serial, private), context)]
        )

    async def AnswerSigned(
        self, request: messages.AnswerSignedRequest, context: Context
    ) -> messages.AnswerSignedResponse:
        token = await self._token(request.serial, context)
        answer = Answer.APPROVE
        if request.decline:
            answer = Answer.NOT_ME if request.decline_reason == NOT_ME else Answer.DECLINE
        number = fields.check_max_bytes("number", request.number, limits.APP_NUMBER_BYTES_MAX)
        parts = ["decline" if request.decline else "", request.decline_reason, number]
        signed = [request.nonce, request.serial, *filter(None, parts)]
        right = await self._is_signed(token, request.signature, signed, context)
        command = AnswerByKey(request.serial, _challenge_id(request.nonce), answer, number)
        facts = _encode(PasskeyFacts(right, digest_of(token.secret)))
        result = await self._gateway.propose_or_raise(command, request.request_id, context, facts)
        return messages.AnswerSignedResponse(outcome=AnswerResponse.Outcome.ValueType(command.ANSWER.value_of(result)))

    async def _token(self, serial: str, context: Context) -> Token:
        """Return the token of the phone with this serial. Raises CallError (INVALID_ARGUMENT)."""
        key = fields.token_id(serial).encode()
        token = self._gateway.state.read(TOKENS, key) or (await self._gateway.read_latest_state(context)).read(
            TOKENS, key
        )
        if token is None or token.type is not TokenType.STORE_APP or token.status is not TokenStatus.ACTIVE:
            raise invalid("serial", "must belong to a phone that is not disabled")
        return token

    def _private_key(self) -> bytes:
        key = self._gateway.state.read(STORE_APP_KEY, SINGLE)
        assert key is not None, "it came with the first phone"
        return key

    async def _is_signed(self, token: Token, signature: bytes, parts: Sequence[str], context: Context) -> bool:
        return await self._run(lambda: is_signed(token.secret, signature, parts), context)

    async def _run[T](self, work: Callable[[], T], context: Context) -> T:
        deadline = asyncio.get_running_loop().time() + budget_s(context.time_remaining)
        return await self._hashes.run(work, 1, current_caller().identity, deadline)


def question_of(user_id: str, challenge_id: bytes, challenge: Challenge, settings: Settings) -> messages.SignedQuestion:
    """Build an unsigned sign-in request. The app does not translate its text, so the text is language-neutral."""
    about = " · ".join(filter(None, (user_id, challenge.application, challenge.address)))
    return messages.SignedQuestion(
        nonce=b32encode(challenge_id + _FILLING).decode(),
        url=f"{settings.app_address}{STORE_APP_PATH}",
        title=settings.issuer.replace(_BAR, "/"),
        question=about.replace(_BAR, "/"),
        numbers=choices(challenge_id, challenge.answer) if challenge.expected is Expected.NUMBER else (),
    )


_FILLING: Final = b"\0"  # pads the id so that base32 adds no "=" characters


def _challenge_id(nonce: str) -> bytes:
    try:
        return b32decode(nonce)[: -len(_FILLING)]
    except ValueError:
        raise invalid("nonce", "must belong to a sign-in request") from None


def choices(challenge_id: bytes, right: str) -> list[str]:
    """Return the correct number and some decoys, sorted. Every poll for a challenge gets the same list."""
    found = {right}
    place = 0
    while len(found) < CHOICES:
        drawn = blake2b(challenge_id + place.to_bytes(2, "big"), person=b"store app").digest()
        found.add(f"{int.from_bytes(drawn, 'big') % 10 ** len(right):0{len(right)}}")
        place += 1
    return sorted(found)


# Signatures


def is_signed(public_key: bytes, signature: bytes, parts: Sequence[str]) -> bool:
    key = _key_of(public_key)
    try:
        assert key is not None, "it was checked when the phone was enrolled"
        key.verify(signature, _BAR.join(parts).encode(), padding.PKCS1v15(), SHA256())
    except InvalidSignature:
        return False
    return True


def _sign_question(question: messages.SignedQuestion, serial: str, private: bytes) -> messages.SignedQuestion:
    parts = [question.nonce, question.url, serial, question.question, question.title, SSL_VERIFY]
    if question.numbers:
        parts.append(",".join(question.numbers))
    question.signature = _signature(private, _BAR.join(parts))
    question.capabilities = CAPABILITIES
    question.capabilities_signature = _signature(
        private, f'{{"capabilities":{CAPABILITIES},"nonce":"{question.nonce}"}}'
    )
    return question


@lru_cache(maxsize=1_000)  # phones poll repeatedly
def _signature(private: bytes, text: str) -> bytes:
    return _load_key(private).sign(text.encode(), padding.PKCS1v15(), SHA256())


@lru_cache(maxsize=1)
def _load_key(private: bytes) -> rsa.RSAPrivateKey:
    key = load_der_private_key(private, None, unsafe_skip_rsa_key_validation=True)  # a node generated this key
    assert isinstance(key, rsa.RSAPrivateKey), "a node made it"
    return key


def _new_key() -> bytes:
    key = rsa.generate_private_key(65537, KEY_BITS)
    return key.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption())


def _key_of(public_key: bytes) -> rsa.RSAPublicKey | None:
    """Parse a phone's public key. Returns None unless it is an RSA key of an allowed size."""
    try:
        key = load_der_public_key(public_key)
    except ValueError, UnsupportedAlgorithm:
        return None
    return key if isinstance(key, rsa.RSAPublicKey) and key.key_size in PHONE_KEY_BITS else None


def _ms_of(timestamp: str) -> int:
    try:
        at = datetime.fromisoformat(timestamp)
    except ValueError:
        raise invalid("timestamp", "must be a time in ISO 8601") from None
    return int((at if at.tzinfo else at.replace(tzinfo=UTC)).timestamp() * 1000)
