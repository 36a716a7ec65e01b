"""The user's side of one sign-in: what the user types, and does with a device."""

import asyncio
from collections.abc import Awaitable
from dataclasses import dataclass, field, replace
from itertools import cycle
from typing import NamedTuple

from cryptography.hazmat.primitives.asymmetric import ec

from factors.otp import Algorithm, Otp, code_at
from tests.support.app_phone import DECLINE
from tests.support.sign_in.browser import Tab
from tests.support.sign_in.company import Company, Person
from watchword.methods import APP, CODE, FALLBACKS, TEXT
from watchword.v1.challenges_pb2 import OUTCOME_HUNG_UP, OUTCOME_PRESSED
from watchword.v1.errands_pb2 import NEXT_AGAIN, Errand

ADDRESS = "198.51.100.7"


class Admitted(NamedTuple):
    """What the application learns. Some protocols say nothing but yes."""

    user: str = ""
    email: str = ""


_MISTAKES = cycle(range(8**4))  # a wrong code that is repeated would count as only one failure


@dataclass
class Attempt:
    """`name` is as typed. `wrong` is the user's mistake: "password", "pin" or "factor". `given` has those asked for.

    `tab` is the browser for SAML and OpenID Connect, if it is to be kept. Otherwise each sign-in gets a new one.
    """

    company: Company
    person: Person
    method: str
    name: str
    wrong: str = ""
    address: str = ADDRESS
    given: set[str] = field(default_factory=set)
    tab: Tab | None = None

    def __post_init__(self) -> None:
        self._earlier = self.company.challenge(self.person)

    def _is_right(self, proof: str) -> bool:
        self.given.add(proof)
        return self.wrong != proof

    def password(self) -> str:
        account = self.person.account
        return account.password if self._is_right("password") and account else "a wrong password"

    def new_password(self) -> str:
        self.given.add("new password")
        return f"{self.person.account.password}+ä"

    def pin(self) -> str:
        return self.person.pin if self._is_right("pin") else "481937"

    def passcode(self) -> str:
        """The method's code, after the PIN if the cluster requires one."""
        return (self.pin() if self.company.org.requires_pins else "") + self._code()

    def _code(self) -> str:
        person = self.person
        if not self._is_right("factor"):
            number = next(_MISTAKES)
            letters = "".join("ABCDEFGH"[int(digit)] for digit in f"{number:04o}")
            return f"{number:08}" if self.method in {CODE, TEXT} else f"WXYZ-{letters}"
        if self.method in FALLBACKS:
            return f"{person.fallback[:4]}-{person.fallback[4:]}"  # as it is displayed
        if self.method == TEXT:
            return self.company.challenge(person)[1].answer
        node = self.company.org.node
        if person.typed_at == node.now_ms // 30_000:
            node.now_ms += 30_000  # the user waits for a new code
        person.typed_at = node.now_ms // 30_000
        return code_at(Otp(person.secret, Algorithm.SHA1, 6), person.typed_at)

    def signed(self, options: str, origin: str = "") -> str:
        own = replace(self.person.passkey, origin=origin or self.person.passkey.origin)
        return (own if self._is_right("factor") else replace(own, key=ec.generate_private_key(ec.SECP256R1()))).get(
            options
        )

    @property
    def is_reached(self) -> bool:
        return self.company.challenge(self.person) not in (None, self._earlier)

    async def confirm(self, number: str = "") -> None:
        """Answer the call or the app, with the `number` that the front end shows. The wrong answer is to decline."""
        org, is_right = self.company.org, self._is_right("factor")
        if self.method == APP:
            relay, app = org.role("relay"), self.person.app
            (asked,) = (await relay.get_questions(app.visit)).questions
            await (
                app.approve(relay, asked, number) if is_right else relay.answer(app.visit, asked.question_id, DECLINE)
            )
            return
        following, outcome = NEXT_AGAIN, OUTCOME_PRESSED if is_right else OUTCOME_HUNG_UP
        while following == NEXT_AGAIN:
            challenge_id, call = self.company.challenge(self.person)
            errand = Errand(challenge_id=challenge_id.hex(), attempt=call.attempt)
            named_digit = call.answer if len(call.answer) == 1 else ""  # the call itself says it
            digits = (number or named_digit) + (self.pin() if call.pin else "") if is_right else ""
            following = await org.role("caller").report(self.company.leases["voice"], errand, outcome, digits=digits)

    async def while_held[T](self, request: Awaitable[T]) -> T:
        """Answer the phone if it rings before the request is answered."""
        waiting = asyncio.ensure_future(request)
        while not (await asyncio.wait([waiting], timeout=0.005))[0]:
            if self.is_reached:
                await self.confirm()
        return waiting.result()
