"""A VPN gateway on the domain's machine, which signs users in with FreeRADIUS's `radclient`."""

import itertools
import re
import shlex
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass

import pyotp

from tests.install import domain
from tests.install.machines import DOMAIN, Machine

ACCEPTED, REJECTED, UNANSWERED = "Access-Accept", "Access-Reject", "no answer"


class Token:
    """A counter-based token, which has a new code whenever a test needs one."""

    def __init__(self, machine: Machine, user: str) -> None:
        name = user if "@" in user else f"{user}@{DOMAIN}"
        added = machine.run(f"watchword token add {name} --type hotp --json")
        self._codes = map(pyotp.parse_uri(re.search(r'otpauth://[^"]+', added)[0]).at, itertools.count())

    def code(self) -> str:
        return next(self._codes)


@dataclass(frozen=True)
class Gateway:
    machine: Machine
    secret: str
    servers: Sequence[str]

    def sign_in(self, user: str, code: Callable[[], str], servers: Sequence[str] | None = None) -> str:
        """Sends the password, and the code if it is asked for. Returns the last answer."""
        servers = servers or self.servers
        answer, state = self._ask(servers, f'User-Name="{user}",User-Password="{domain.PASSWORD}"')
        if answer == "Access-Challenge":
            answer, _ = self._ask(servers, f'User-Name="{user}",User-Password="{code()}",State={state}')
        return answer

    def _ask(self, servers: Sequence[str], attributes: str) -> tuple[str, str]:
        """Like a gateway, sends a request three times to one server before it tries the next."""
        for server in servers:
            command = f"radclient -x -r 3 -t 3 {server} auth {shlex.quote(self.secret)}"
            output = self.machine.attempt(command, f"{attributes},Message-Authenticator=0x00").stdout
            if answer := re.search(r"Received (Access-\w+)(?:.*State = (\w+))?", output, re.DOTALL):
                return answer[1], answer[2]
        return UNANSWERED, ""

    def in_turn(self) -> Iterator[list[str]]:
        """The servers again and again, each time with another one first."""
        return itertools.cycle([*self.servers[first:], *self.servers[:first]] for first in range(len(self.servers)))

    @contextmanager
    def signing_in(self, user: str, token: Token) -> Iterator[list[str]]:
        """Signs in all the time, at each server in turn. The list gets the answers."""
        answers: list[str] = []
        ended, orders = threading.Event(), self.in_turn()

        def work() -> None:
            while not ended.wait(0.3):
                answers.append(self.sign_in(user, token.code, next(orders)))

        with ThreadPoolExecutor(1) as threads:
            working = threads.submit(work)
            try:
                yield answers
            finally:
                ended.set()
            working.result()
