"""Batching with simulated callers and a simulated clock: who waits, for how long, and how many messages it saves."""

import heapq
import itertools
import random
from collections.abc import Callable
from functools import partial

import pytest

from watchword.batching import CLIENT_SHARE, INTERVAL_S, NODE_SHARE, RECENT, Batching

Action = Callable[[], None]
ANSWER_S = 0.006


class Clock:
    def __init__(self) -> None:
        self.now = 0.0
        self.random = random.Random(1)
        self._order = itertools.count()
        self._due: list[tuple[float, int, Action]] = []

    def later(self, seconds: float, action: Action) -> None:
        heapq.heappush(self._due, (self.now + seconds, next(self._order), action))

    def run(self) -> None:
        while self._due:
            self.now, _, action = heapq.heappop(self._due)
            action()


class Sender:
    """Sends its requests to another sender, or has them answered after about `ANSWER_S`."""

    def __init__(self, clock: Clock, share: float = CLIENT_SHARE, to: Sender | None = None) -> None:
        self.clock, self.to, self.batching = clock, to, Batching(share)
        self.unsent: list[tuple[float, Action]] = []
        self.unanswered = self.messages = 0
        self.waits_s: list[float] = []

    def ask(self, answered: Action = lambda: None) -> None:
        self.unsent.append((self.clock.now, answered))
        self.unanswered += 1
        self.clock.later(0, self._send)

    def _send(self) -> None:
        now = self.clock.now
        if not self.unsent:
            return
        if wait_s := self.batching.wait_s(now, unsent=len(self.unsent), unanswered=self.unanswered):
            self.clock.later(wait_s + 1e-9, self._send)
            return
        batch, self.unsent = self.unsent, []
        self.batching.sent(now, unsent=0)
        self.messages += 1
        answer_s = ANSWER_S * self.clock.random.lognormvariate(0, 0.4)
        for since, answered in batch:
            self.waits_s.append(now - since)
            (self.to.ask if self.to else partial(self.clock.later, answer_s))(partial(self._answer, answered))

    def _answer(self, answered: Action) -> None:
        self.unanswered -= 1
        answered()

    def call_in_a_loop(self, times: int, pause_s: float = 0.001) -> None:
        if times:
            again = partial(self.call_in_a_loop, times - 1, pause_s)
            self.clock.later(self.clock.random.uniform(0, pause_s), partial(self.ask, again))

    def arrive(self, rate: float, seconds: float) -> None:
        for _ in range(int(rate * seconds)):
            self.clock.later(self.clock.random.uniform(0, seconds), self.ask)
        self.clock.run()


@pytest.mark.parametrize("callers", [1, 2])
def test_one_or_two_callers_never_wait(callers: int) -> None:
    sender = Sender(Clock())
    for _ in range(callers):
        sender.call_in_a_loop(500)
    sender.clock.run()
    assert max(sender.waits_s) == 0


def test_an_import_never_waits_whatever_the_sizes_of_its_batches() -> None:
    sender = Sender(Clock(), NODE_SHARE)
    for size in (100, 7, 60, 1) * 30:
        for _ in range(size):
            sender.ask()
        sender.clock.run()
    assert (sender.messages, max(sender.waits_s)) == (120, 0)


def test_one_burst_does_not_delay_the_caller_after_it() -> None:
    sender = Sender(Clock())
    sender.ask()
    for _ in range(100):
        sender.clock.later(0.001, sender.ask)
    sender.clock.run()
    sender.call_in_a_loop(20)
    sender.clock.run()
    assert max(sender.waits_s) == 0


@pytest.mark.parametrize("rate", [120, 500])
def test_a_busy_sender_collects_for_a_limited_time(rate: int) -> None:
    sender = Sender(Clock())
    sender.arrive(rate, 10)
    assert sender.messages < len(sender.waits_s) / 3
    assert max(sender.waits_s) <= INTERVAL_S + 1e-6


def test_a_single_caller_soon_stops_waiting_when_the_others_have_left() -> None:
    sender = Sender(Clock())
    sender.arrive(500, 3)
    sender.waits_s.clear()
    sender.call_in_a_loop(50)
    sender.clock.run()
    assert max(sender.waits_s[RECENT:]) == 0


@pytest.mark.parametrize("callers", [3, 4, 6, 16, 50])
def test_a_client_and_a_node_never_hold_back_all_callers(callers: int) -> None:
    clock = Clock()
    node = Sender(clock, NODE_SHARE)
    client = Sender(clock, to=node)
    held: list[int] = []
    for _ in range(callers):
        client.call_in_a_loop(100, pause_s=0.01)
    for step in range(1000):
        clock.later(step / 1000, lambda: held.append(len(client.unsent) + len(node.unsent)))
    clock.run()
    assert 0 < max(held) < callers


def test_requests_that_did_not_fit_into_a_message_wait_no_longer() -> None:
    batching = Batching(CLIENT_SHARE)
    for _ in range(30):
        batching.wait_s(0, unsent=20, unanswered=30)
        batching.sent(0, unsent=0)
    assert batching.wait_s(0, unsent=1, unanswered=30) == INTERVAL_S
    batching.sent(0, unsent=1)
    assert batching.wait_s(0, unsent=1, unanswered=30) == 0
