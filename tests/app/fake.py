"""A substitute for the cluster behind the app. Real nodes are in test_browser.py."""

import json
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Any

from tests.support.web.in_process import FakeCluster
from watchword import errors
from watchword.app_calls import AppCalls
from watchword.v1 import app_pb2 as app

CODE, OTHER_CODE = "K7QM-3RXP", "ABCD-2345"
NUMBER = "47"
NOW_MS = 1_798_000_000_000
OPTIONS = {"challenge": "AAAA", "user": {"name": "anna"}}


def a_question(**changes: Any) -> app.Question:
    return app.Question(
        **(
            {
                "question_id": "q1",
                "application": "VPN",
                "address": "192.0.2.7",
                "began_ms": NOW_MS,
                "until_ms": NOW_MS + 60_000,
                "number_needed": True,
                "passkey_options": json.dumps({"rpId": "mfa.example.org", "allowCredentials": []}),
            }
            | changes
        )
    )


@dataclass
class FakeAppCluster(FakeCluster, AppCalls):
    """One person with one device. `calls` has what was called, with what."""

    waiting: app.GetQuestionsResponse = field(
        default_factory=lambda: app.GetQuestionsResponse(
            user_id="anna",
            device_name="Android",
            push_key="BKey",
        )
    )
    visit: bytes = bytes(32)
    activation_codes: set[str] = field(default_factory=lambda: {CODE})
    calls: list[tuple[Any, ...]] = field(default_factory=list)
    outcome: int = 0  # of the next activation or answer, instead of the natural one

    def _check(self, visit: bytes, *called: Any) -> None:
        self.calls.append(called)
        if self.fails is not None:
            raise self.fails
        if visit != self.visit:
            raise errors.FailedPrecondition("the visit is over", reason="VISIT_OVER")

    async def begin_activation(self, code: str) -> str:
        if len(code) > 16:
            raise errors.InvalidArgument("no code", field="code")
        return json.dumps(OPTIONS) if code in self.activation_codes else ""

    async def activate(self, code: str, passkey: str, *, name: str = "", request_id: str | None = None) -> Any:
        self.calls.append(("activate", name, request_id))
        if self.outcome or code not in self.activation_codes:
            return app.ActivateResponse(outcome=self.outcome or app.ActivateResponse.OUTCOME_CODE)  # type: ignore[arg-type]
        self.activation_codes.remove(code)
        return app.ActivateResponse(outcome=app.ActivateResponse.OUTCOME_ACTIVATED, device_id="d1", visit=self.visit)

    async def begin_visit(self) -> str:
        return json.dumps(OPTIONS)

    async def open_visit(self, passkey: str, *, request_id: str | None = None) -> app.OpenVisitResponse:
        return app.OpenVisitResponse(visit=self.visit if json.loads(passkey).get("right") else b"")

    async def get_questions(
        self, visit: bytes, known: Collection[str] | None = None, timeout_s: float = 0.0
    ) -> app.GetQuestionsResponse:
        self._check(visit, "get_questions")
        return self.waiting

    async def answer(  # type: ignore[override]
        self, visit: bytes, question_id: str, answer: Any, *, number: str = "", passkey: str = "", **_: Any
    ) -> Any:
        self._check(visit, "answer", question_id, answer, number, passkey)
        del self.waiting.questions[:]
        natural = {
            app.ANSWER_APPROVE: app.AnswerResponse.OUTCOME_APPROVED
            if number == NUMBER
            else app.AnswerResponse.OUTCOME_WRONG_NUMBER,
            app.ANSWER_DECLINE: app.AnswerResponse.OUTCOME_DECLINED,
            app.ANSWER_NOT_ME: app.AnswerResponse.OUTCOME_BLOCKED,
        }
        return self.outcome or natural[answer]

    async def set_push(  # type: ignore[override]
        self, visit: bytes, address: str, p256dh: bytes = b"", auth: bytes = b"", **_: Any
    ) -> None:
        self._check(visit, "set_push", address, len(p256dh), len(auth))
        if address and not address.startswith("https://push.example/"):
            raise errors.InvalidArgument("not at a push service", field="address")
