"""Sign-ins pass between the last release's front ends and the present ones, and survive the rise of the version.

The release's programs are real processes. The node is the present one: tests/released has the release's nodes.
"""

import asyncio
from copy import copy
from itertools import count, cycle, product

import pytest

from cluster.state.core.commands import VERSION
from tests.released.releases import COMMAND_VERSIONS, PREVIOUS, old_program
from tests.sign_in.expected import Row, is_supported
from tests.support.sign_in.attempts import Attempt
from tests.support.sign_in.company import NO_PIN, PIN_MODE, PIN_REQUIRED, company
from tests.support.sign_in.paths import PATHS, SHORTCUTS, sign_in
from tests.support.sign_in.servers import APPLICATIONS
from watchword.methods import CALL, CODE, METHODS, PASSKEY

RELEASED_VERSION = COMMAND_VERSIONS[PREVIOUS]
HARMLESS = {"NONE", "ACCEPTED", "PIN_MISSING", "CANCELLED"}  # the reasons of a successful sign-in's events

pytestmark = pytest.mark.timeout(900)


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return old_program(PREVIOUS, tmp_path_factory.mktemp("release") / "program")


def cases(methods, pins):
    rows = [each for each in product(PATHS, methods) if is_supported(Row(*each, pins, RELEASED_VERSION))]
    return rows + [(path, method) for path, (method, *_) in SHORTCUTS.items() if method == PASSKEY]


async def problem_of(firm, path, method, route):
    """A new user signs in along a route. Returns what went wrong, if anything."""
    firm = copy(firm)
    firm.route, person = route, await firm.hire(method)
    try:
        admitted = await sign_in(path, Attempt(firm, person, method, person.user))
    except AssertionError as error:
        return str(error)
    events = [(each.kind, each.reason.name) for each in firm.org.node.recorded if each.user_id == person.user]
    factors = events.count(("verify", "ACCEPTED")) + events.count(("challenge_ended", "ACCEPTED"))
    is_clean = {reason for _, reason in events} <= HARMLESS and events.count(("challenge_begun", "NONE")) <= 1
    return "" if admitted and factors == 1 and is_clean else f"{admitted}: {events}"


def in_turn(*turns):
    following = cycle(turns)

    async def route():
        return next(following)

    return route


def check(problems):
    assert problems
    if found := [f"{case}: {problem}" for case, problem in problems.items() if problem]:
        pytest.fail("\n".join(found))


async def mix(firm, release, wanted):
    old, new, problems = firm.machine("release", release), firm.servers, {}
    routes = {
        "only the release": [[old]],
        "the release begins": [[old], [new]],  # each sealed state is opened by the other release
        "the present begins": [[new], [old]],
        "the present repeats": [[old, new]],  # the request IDs must be equal
        "the release repeats": [[new, old]],
    }
    for (path, method), (name, turns) in product(wanted, routes.items()):
        firm.directory.accounts.clear()  # searches stay fast
        problems[path, method, name] = await problem_of(firm, path, method, in_turn(*turns))
    check(problems)


@pytest.mark.long
@pytest.mark.parametrize(("version", "pins"), [(RELEASED_VERSION, PIN_MODE), (VERSION, PIN_REQUIRED)])
async def test_any_step_may_go_to_either_release(tmp_path, release, version, pins):
    async with company(tmp_path, pins, RELEASED_VERSION) as firm:
        if version != RELEASED_VERSION:
            await firm.raise_version()
        await mix(firm, release, cases(METHODS, pins))


async def test_a_radius_state_passes_between_the_releases(tmp_path, release):
    async with company(tmp_path, NO_PIN, RELEASED_VERSION) as firm:
        await mix(firm, release, [("radius-ask", CODE), ("radius-ask", CALL)])


class Interruption:
    """A route that waits after so many requests, and then goes on to another machine."""

    def __init__(self, requests, before, after):
        self._left, self._before, self._after = requests, before, after
        self.reached, self.over = asyncio.Event(), asyncio.Event()

    async def __call__(self):
        if self._left:
            self._left -= 1
            return [self._before]
        self.reached.set()
        await self.over.wait()
        return [self._after]

    async def begin(self, signing_in):
        """Returns whether the sign-in waits, and has not ended."""
        self.task = asyncio.create_task(signing_in)
        self.task.add_done_callback(lambda _: self.reached.set())
        await self.reached.wait()
        return not self.task.done()


@pytest.mark.long
@pytest.mark.parametrize("begins", ["release", "present"])
async def test_the_upgrade_may_end_between_any_two_steps(tmp_path, release, begins):
    async with company(tmp_path, NO_PIN, RELEASED_VERSION) as firm:
        before, begun, problems = firm.machine("release", release) if begins == "release" else firm.servers, {}, {}
        for machine, service in product((before, firm.servers), APPLICATIONS):
            await machine.port(service)  # no sign-in should age while a program starts
        for path, method in cases((CODE, PASSKEY, CALL), NO_PIN):
            for requests in count(1):
                route = begun[path, method, requests] = Interruption(requests, before, firm.servers)
                if not await route.begin(problem_of(firm, path, method, route)):
                    break
        await firm.raise_version()
        for case, route in begun.items():
            route.over.set()
            problems[case] = await route.task
        check(problems)
