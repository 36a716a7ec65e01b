"""A phone with the authenticator app, in software: it does what the app's page does, with a passkey of its own."""

import json
from dataclasses import dataclass, field
from hashlib import sha256
from itertools import count
from typing import Protocol

from fido2.utils import websafe_encode

from demo.telephones.passkey import Browser
from watchword.v1 import app_pb2 as app

APPROVE, DECLINE, NOT_ME = app.ANSWER_APPROVE, app.ANSWER_DECLINE, app.ANSWER_NOT_ME
_numbers = count(1)


class Relay(Protocol):
    """The calls of `watchword.app_calls.AppCalls` that a phone needs."""

    async def begin_activation(self, code: str) -> str: ...
    async def activate(
        self, code: str, passkey: str, *, name: str = "", request_id: str | None = None
    ) -> app.ActivateResponse: ...
    async def answer(
        self,
        visit: bytes,
        question_id: str,
        answer: app.Answer.ValueType,
        *,
        number: str = "",
        passkey: str = "",
        request_id: str | None = None,
    ) -> app.AnswerResponse.Outcome.ValueType: ...


@dataclass
class Phone:
    """`origin`: the app's address."""

    origin: str
    browser: Browser = field(init=False)
    visit: bytes = b""
    device_id: str = ""

    def __post_init__(self) -> None:
        self.browser = Browser(self.origin, b"phone-%d" % next(_numbers))

    async def activate(self, relay: Relay, code: str, name: str = "") -> app.ActivateResponse:
        made = self.browser.create(await relay.begin_activation(code))
        answer = await relay.activate(code, made, name=name)
        self.visit, self.device_id = answer.visit, answer.device_id
        return answer

    def sign(self, question: app.Question, number: str = "") -> str:
        """The passkey's answer for an approval. The page computes the challenge itself."""
        parts = [part.encode() for part in ("watchword approval", question.question_id, question.application, number)]
        challenge = sha256(b"".join(len(part).to_bytes(4, "big") + part for part in parts)).digest()
        options = json.loads(question.passkey_options)
        return self.browser.get(json.dumps({**options, "challenge": websafe_encode(challenge)}))

    async def approve(
        self, relay: Relay, question: app.Question, number: str = ""
    ) -> app.AnswerResponse.Outcome.ValueType:
        signed = self.sign(question, number)
        return await relay.answer(self.visit, question.question_id, APPROVE, number=number, passkey=signed)
