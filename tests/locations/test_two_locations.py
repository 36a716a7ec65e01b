"""Real nodes at two locations: a short case on loopback, and the scenarios with a slow link that is cut."""

import asyncio
import itertools
import signal
import statistics
import time

import httpx
import pyotp
import pytest

from tests.support.end_to_end.fixtures import start
from tests.support.end_to_end.running import SECRET, SECRET_BYTES, code, enrol
from tests.support.faults.fleet import PORT
from tests.support.locations.commands import command, run
from tests.support.locations.two_locations import EAST, ROUND_TRIP_MS, TwoLocations
from tests.support.radius.asking import ACCEPT
from watchword.v1.administration_pb2 import TOKEN_TYPE_TOTP

__all__ = ["start"]

SIGN_INS = 9
ELECTIONS_MAX = 30


@pytest.mark.timeout(180)
async def test_status_names_the_locations_and_leadership_goes_to_the_preferred_one(start):
    cluster = start()
    far = await cluster.leader()
    near = sorted({1, 2, 3} - {far})
    configuration = cluster.node(far) / "watchword.toml"
    configuration.write_text('location = "west"\n' + configuration.read_text())
    async with cluster.client() as client:
        await client.set_location(f"node-{near[0]}", "east")
    await cluster.until(lambda found: all(len(each.locations) == 2 for each in found.values()), "the locations")
    assert f"node-{near[1]} has no location" in command(cluster, "status").stderr

    run(cluster, "machine", "set", f"node-{near[1]}", "--location", "east")

    await cluster.until(lambda found: any(found[each].leader == f"node-{each}" for each in near), "a leader in east")
    status = run(cluster, "status")
    assert status["preferred_location"] == "east"
    assert [(each["name"], len(each["nodes"]), each["loss_survived"]) for each in status["locations"]] == [
        ("east", 2, False),
        ("west", 1, True),
    ]
    assert "sign-ins stop until `watchword failover`" in command(cluster, "status").stdout


def metric(fleet, number, name):
    page = httpx.get(f"http://{fleet.address(number, PORT + 2)}/metrics", trust_env=False, timeout=30).text
    return float(next(line.rpartition(" ")[2] for line in page.splitlines() if line.startswith(f"watchword_{name} ")))


async def until(condition, within_s, what, since=None):
    """Waits for a promise of the product. Returns how long it took."""
    began = since or time.monotonic()
    while True:
        asked_s = time.monotonic() - began
        assert asked_s < within_s, f"not within {within_s} s: {what}"
        if await condition():
            return round(time.monotonic() - began, 1)
        await asyncio.sleep(0.2)


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.timed
async def test_after_any_election_sign_ins_at_the_preferred_location_are_local_again(tmp_path, record_property):
    async with TwoLocations(tmp_path) as fleet, fleet.client() as operator:
        await enrol(operator, "alice")
        await fleet.start_radius(1)
        counter = itertools.count()

        async def round_trips():
            """The time of some sign-ins in the east, in round trips of the link, and how many the west has got."""
            before, taken = metric(fleet, 3, "commit_seconds_count"), []
            for _ in range(SIGN_INS):
                began = time.monotonic()
                assert await fleet.sign_in(1, "alice", code(next(counter)), 30) == ACCEPT
                taken.append((time.monotonic() - began) * 1000 / ROUND_TRIP_MS)
            return min(taken), statistics.median(taken), metric(fleet, 3, "commit_seconds_count") - before

        async def is_local():
            if await fleet.leader() not in EAST:
                return False
            least, median, in_west = await round_trips()
            record_property("median_ms", round(median * ROUND_TRIP_MS))
            return least < 1 and not in_west

        await until(is_local, 60, "the first local sign-ins")
        assert metric(fleet, await fleet.leader(), 'location_loss_survived{location="west"}') == 1
        for _ in range(ELECTIONS_MAX):
            frozen = await fleet.leader()
            fleet.signal(frozen, signal.SIGSTOP)
            winner, elected = await fleet.led_by_another(frozen), time.monotonic()
            assert (await round_trips())[0] > 1, "without this node, each sign-in needs the west"
            fleet.signal(frozen, signal.SIGCONT)
            record_property(f"node-{winner}", await until(is_local, 30, f"after node-{winner} won", elected))
            if winner not in EAST:
                break
        else:
            pytest.fail("the west has won no election")

        with fleet.without_clients_in_the_east():
            await fleet.sign_in(1, "alice", code(next(counter)), 30)  # it may time out while it tries both
            assert (await round_trips())[2] > 0
        record_property("return_s", await until(is_local, 30, "the RADIUS server returns to the east"))

        for _ in range(3):
            stopped = await fleet.leader()
            term = metric(fleet, stopped, "term")
            assert await asyncio.to_thread(fleet.processes[stopped].end) == 0
            successor = await fleet.led_by_another(stopped)
            assert (successor in EAST, metric(fleet, successor, "term")) == (True, term + 1)
            fleet.start(stopped)
            await fleet.serving()
            await until(is_local, 30, "after a planned stop")


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.timed
async def test_the_smaller_location_takes_over_and_fences_the_larger_one(tmp_path, record_property):
    async with TwoLocations(tmp_path) as fleet:
        async with fleet.client() as operator:
            for user in ("alice", "leaver", "east", "west"):
                await enrol(operator, user)
            await operator.add_user("bob")
            await operator.add_token("bob", TOKEN_TYPE_TOTP, secret=SECRET_BYTES)
        await asyncio.gather(fleet.start_radius(1), fleet.start_radius(3))
        assert [await fleet.sign_in(each, "alice", code(each), 30) for each in (1, 3)] == [ACCEPT, ACCEPT]
        await fleet.equal()

        fleet.cut_link()
        await fleet.run(1, "user", "disable", "leaver")
        used, cut = pyotp.TOTP(SECRET).now(), time.monotonic()
        assert await fleet.sign_in(1, "bob", used, 30) == ACCEPT
        assert await fleet.sign_in(3, "alice", code(4), 2) != ACCEPT
        await asyncio.to_thread(fleet.processes[3].end)
        await fleet.run(3, "failover", "--dir", fleet.node(3), "--yes")
        fleet.start(3)
        counters = {1: itertools.count(), 3: itertools.count(20)}

        async def accepts(number, within_s=3):
            user = "east" if number in EAST else "west"
            return await fleet.sign_in(number, user, code(next(counters[number])), within_s) == ACCEPT

        async def accepts_bob():
            if await fleet.sign_in(3, "bob", pyotp.TOTP(SECRET).now()) == ACCEPT:
                return True
            await asyncio.sleep(30)  # one wrong code in each period, so that he is not locked out
            return False

        record_property("counter_based_s", await until(lambda: accepts(3), 240, "a sign-in in the west", cut))
        assert await fleet.sign_in(3, "bob", used, 30) != ACCEPT, "a code was accepted at both locations"
        async with fleet.client(3) as operator:
            await operator.unlock_user("bob")
        record_property("time_based_s", await until(accepts_bob, 240, "a time-based code in the west", cut))
        assert await accepts(1, 30), "the east goes on while the link is down"

        fleet.restore_link()

        async def is_fenced():
            return all("fenced" in fleet.log(each) for each in EAST) and set(await fleet.statuses()) == {3}

        record_property("fenced_s", await until(is_fenced, 10, "the east is fenced"))
        assert await fleet.sign_in(1, "east", code(next(counters[1])), 30) != ACCEPT, "the old cluster has accepted"
        assert await fleet.sign_in(1, "west", code(next(counters[3])), 30) == ACCEPT, "its gateways follow the west"

        for number in EAST:
            await asyncio.to_thread(fleet.processes[number].end)
            found = (await fleet.run(number, "rejoin", "--dir", fleet.node(number), "--yes"))["revocations"]
            named = [(each["kind"], each["subject"], each["repeated"]) for each in found]
            assert named == [("user_disabled", "leaver", True)] * (number == EAST[0])
            fleet.start(number)
        await fleet.serving()
        assert await fleet.sign_in(3, "leaver", code(20), 30) != ACCEPT

        async def east_leads():
            return await fleet.leader() in EAST

        await until(east_leads, 60, "leadership returns to the east")
