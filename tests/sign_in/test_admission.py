"""The order and the limits of admission. tests/first_factor/test_overload.py has each front end's use of it."""

import asyncio
import random
from math import inf
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from frontends.sign_in import admission
from frontends.sign_in.admission import Arrival, FrontEndAdmission, TurnedAway, deadline_after
from watchword.names import bare_name

ORDER, BEGAN = "the order is wrong", "work was begun for a caller who has left"


class Crowd:
    """Requests that stay until they are told to `leave`."""

    def __init__(self):
        self.admission, self.inside, self.turned_away, self.tasks = FrontEndAdmission(), [], [], {}

    async def come(self, *labels, application="vpn", until=inf, aside=False, **more):
        """A label is a name, and optionally a blank and a number."""

        async def request(label):
            try:
                async with self.admission.enter(Arrival(application, label.split()[0], until, **more)):
                    self.inside.append(label)
                    if aside:
                        self.admission.step_aside()
                    await asyncio.Event().wait()
            except TurnedAway:
                self.turned_away.append(label)

        for label in labels:
            self.tasks[label] = asyncio.create_task(request(label))
            await self.settle()

    async def leave(self, *labels):
        for label in labels:
            self.tasks.pop(label).cancel()
        await self.settle()

    async def settle(self):
        for _ in range(4):
            await asyncio.sleep(0)

    async def order(self):
        """Let each request leave as soon as it is inside."""
        for label in self.inside:
            await self.leave(label)
        return self.inside


@pytest.fixture
async def crowd(monkeypatch):
    monkeypatch.setattr(admission, "PLACES", 2)
    monkeypatch.setattr(admission, "ASIDE_MAX", 4)
    monkeypatch.setattr(admission, "WAITING_MAX", 6)
    made = Crowd()
    yield made
    await made.leave(*made.tasks)
    assert set(made.admission.load().used_ratios.values()) == {0}, "something was not given back"
    assert not made.admission._preferred


def test_a_name_is_known_in_each_of_its_forms():
    forms = ("müller", "CORP\\MÜLLER", "corp/Müller", "mu\u0308ller@corp.example", "uid=müller,dc=example")
    assert {*map(bare_name, forms)} == {"müller"}


async def test_begun_before_known_before_others_and_the_newest_first(crowd):
    crowd.admission.note_accepted("CORP\\Anna", "ben")
    await crowd.come("a", "b", "old", "anna", "ben", "anna 2", "new")
    await crowd.come("code 1", "code 2", "code 3", has_begun=True)  # two have room at the side
    assert crowd.inside == ["a", "b", "code 1", "code 2"], ORDER
    assert (await crowd.order())[4:] == ["code 3", "ben", "anna", "new", "anna 2", "old"], ORDER


async def test_after_a_restart_the_cluster_says_which_waiting_names_go_first(crowd, monkeypatch):
    async def find_known_names(names):
        asked.extend(names)
        return [each == "anna" for each in names]

    asked = []
    monkeypatch.setattr(admission, "ASK_PAUSE_S", 0)
    async with crowd.admission.exchange_names_with(SimpleNamespace(find_known_names=find_known_names)):
        await crowd.come("a", "b", "anna", "x" * 129, "new")
        while len(asked) < 2:
            await crowd.settle()
        await crowd.come("anna 2")
    assert asked == ["anna", "new"]
    assert (await crowd.order())[2:5] == ["anna", "anna 2", "new"], ORDER


async def test_all_waiting_names_are_asked_about_in_one_round(crowd, monkeypatch):
    async def find_known_names(names):
        calls.append(names)
        await asyncio.Event().wait()

    calls = []
    monkeypatch.setattr(admission, "NAMES_MAX", 2)
    await crowd.come(*"abcde")
    async with crowd.admission.exchange_names_with(SimpleNamespace(find_known_names=find_known_names)):
        await crowd.settle()
    assert calls == [["c", "d"], ["e"]]


async def test_one_application_leaves_places_and_room_to_wait_for_the_others(crowd):
    crowd.admission.note_accepted("anna")
    await crowd.come("a", "b", "anna")
    await crowd.come("wiki 1", "wiki 2", application="wiki")
    await crowd.come("mail", application="mail")
    await crowd.come(*(f"flood {each}" for each in range(6)))
    assert crowd.inside == ["a", "b", "wiki 1", "mail"], "an application was crowded out"
    assert crowd.turned_away == ["flood 0", "flood 1"], "an application was crowded out"


async def test_waiting_for_somebody_else_takes_no_place_while_there_is_room(crowd):
    await crowd.come("a", "b", "c", "d", "e", aside=True)
    assert crowd.inside == ["a", "b", "c", "d"]


async def test_no_work_begins_for_a_caller_who_has_left(crowd):
    await crowd.come("late", until=deadline_after(-1))
    await crowd.come("late code", until=deadline_after(-1), has_begun=True)
    await crowd.come("a", "b")
    await crowd.come("impatient", until=deadline_after(0.01))
    await crowd.tasks["impatient"]
    await crowd.come("gone", has_left=AsyncMock(return_value=True))
    assert await crowd.order() == ["a", "b"], BEGAN
    assert crowd.turned_away == ["late", "late code", "impatient", "gone"]


async def test_only_lasting_overload_is_reported_and_then_ends(crowd, monkeypatch):
    loop, now = asyncio.get_running_loop(), [asyncio.get_running_loop().time()]

    async def overloaded_after(*pauses_s):
        for pause_s in pauses_s:
            now[0] += pause_s
            await crowd.come("late", until=0)
        return [*crowd.admission.load().overloaded]

    with monkeypatch.context() as patch:
        patch.setattr(loop, "time", lambda: now[0])
        assert await overloaded_after(0, 9, 9, 11, 9, 9, 9) == []
        assert await overloaded_after(9) == ["vpn"]
        assert await overloaded_after(59) == ["vpn"]
        assert await overloaded_after(2) == []


@pytest.mark.parametrize("seed", range(10))
async def test_no_place_is_lost_or_left_idle(crowd, seed):
    chance, own = random.Random(seed), crowd.admission
    own.note_accepted("anna", "ben")
    for number in range(200):
        if crowd.tasks and chance.random() < 0.3:  # several at once, so that a turn can meet a cancellation
            await crowd.leave(*chance.sample(sorted(crowd.tasks), min(len(crowd.tasks), chance.randint(1, 3))))
        else:
            label, application = f"{chance.choice(['anna', 'ben', 'x'])} {number}", chance.choice("abc")
            await crowd.come(label, application=application, aside=number % 4 == 0, has_begun=chance.random() < 0.2)
        assert max(own._places.used.values(), default=0) <= admission.PLACES
        assert sum(map(len, own._queues.values())) == own._waiting <= admission.WAITING_MAX
        assert all(each.turn for each in own._unasked)
        assert not any(map(own._places.has_room, own._queues))
