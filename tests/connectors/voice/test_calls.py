"""Real calls over SIP on loopback: how each of them ends."""

import asyncio
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from connectors.voice import caller as caller_module
from connectors.voice import calls, sip
from connectors.voice.caller import Caller
from connectors.voice.calls import SipProcess
from connectors.voice.conversation import Conversation
from connectors.voice.prompts import Prompts
from connectors.voice.trunks import trunks_for
from demo.telephones.behavior import BEHAVIORS, Behavior
from demo.telephones.sound import HEAD_BYTES, PACKET_SAMPLES, RATE_HZ, Sound, ulaw
from tests.support.voice.calling import (
    LOUD,
    Cluster,
    caller_of,
    job_to,
    open_telephones,
    short_prompts,
    sip_process,
    trunk_to,
    until,
)
from watchword.v1 import errands_pb2 as errands

pytestmark = pytest.mark.asyncio(loop_scope="module")
ENDS = {
    "001": "PRESSED",
    "002": "HUNG_UP",
    "003": "NO_ACTION",
    "004": "VOICEMAIL",
    "005": "BUSY",
    "006": "INVALID_NUMBER",
    "007": "TRITONE",
    "008": "NO_ANSWER",
    "009": "FRAUD",
    "010": "TRITONE",
}


ANSWERS_LATE = Behavior("answers late, presses #", late_s=0.8, keys="#")


def overloaded(_number: str) -> Behavior:
    return Behavior("is overloaded", refusal=503)


@pytest.fixture(scope="module")
def prompts(tmp_path_factory: pytest.TempPathFactory) -> Prompts:
    return short_prompts(tmp_path_factory.mktemp("prompts"))


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def process() -> AsyncIterator[SipProcess]:
    async with sip_process() as running:
        yield running


async def test_each_behavior_of_a_telephone_is_recognised(process: SipProcess, prompts: Prompts) -> None:
    async def end_of(ending: str, caller: Caller) -> list[str]:
        cluster = Cluster()
        # Only the calls that end by our timeouts get short ones, since a busy machine stretches the sounds.
        times = {} if ENDS[ending] in ("NO_ACTION", "NO_ANSWER") else {"ring_ms": 20_000, "after_greeting_ms": 20_000}
        await caller.carry_out(job_to(ending, **times), cluster.report)
        return [report[0] for report in cluster.reports]

    assert set(ENDS) == {ending for ending, each in BEHAVIORS.items() if not each.by_hand}  # the demo tests that one
    async with open_telephones("127.0.0.1") as telephones:
        caller = caller_of([trunk_to(telephones)], prompts, process)
        ends = await asyncio.gather(*(end_of(ending, caller) for ending in ENDS))
    assert dict(zip(ENDS, ends, strict=True)) == {ending: [end] for ending, end in ENDS.items()}


async def test_a_user_hears_the_whole_goodbye(
    process: SipProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It follows a greeting that # has cut short."""
    heard = bytearray()
    received = Sound.datagram_received

    def listen(sound: Sound, data: bytes, address: tuple[str | None, int]) -> None:
        heard.extend(data[HEAD_BYTES:])
        received(sound, data, address)

    async def say(conversation: Conversation, part: str, real=Conversation._say) -> None:
        """On a busy machine, audio lags in the library and in the phone's socket, and hanging up would drop it."""
        began_s = time.monotonic()
        await real(conversation, part)
        assert time.monotonic() - began_s >= 0.6, "the call would end before the message does"
        await until(lambda: heard.count(loud) >= 0.6 * RATE_HZ - PACKET_SAMPLES)

    loud = ulaw(int.from_bytes(LOUD, "little"))
    monkeypatch.setattr(Sound, "datagram_received", listen)
    monkeypatch.setattr(Conversation, "_say", say)
    prompts = short_prompts(tmp_path, 0.6, loud="verified")
    async with open_telephones("127.0.0.1") as telephones:
        await caller_of([trunk_to(telephones)], prompts, process).carry_out(job_to("001"), Cluster().report)
    assert heard.count(loud) == pytest.approx(0.6 * RATE_HZ, abs=PACKET_SAMPLES)


async def test_a_wrong_pin_is_asked_for_again(process: SipProcess, prompts: Prompts) -> None:
    types_twice = Behavior("types two PINs", keys="1111#2468#")
    cluster = Cluster(errands.NEXT_AGAIN, errands.NEXT_VERIFIED)
    async with open_telephones("127.0.0.1", behaviour=lambda _: types_twice) as telephones:
        caller = caller_of([trunk_to(telephones)], prompts, process)
        await caller.carry_out(job_to("001", pin=True), cluster.report)
    assert [report[:2] for report in cluster.reports] == [("PRESSED", "1111"), ("PRESSED", "2468")]


async def test_the_next_trunk_calls_if_one_fails(process: SipProcess, prompts: Prompts) -> None:
    callers: list[str] = []
    cluster = Cluster()
    async with (
        open_telephones("127.0.0.1", behaviour=overloaded) as failing,
        open_telephones("127.0.0.1", on_call=lambda caller, *_: callers.append(caller)) as telephones,
    ):
        trunks = [trunk_to(failing), trunk_to(telephones, caller_id="+493012345")]
        await caller_of(trunks, prompts, process).carry_out(job_to("001"), cluster.report)
    assert cluster.reports == [("PRESSED", "", "from +493012345")]
    assert callers == ["+493012345"]
    assert trunks_for(trunks, "DE", time.monotonic()) == trunks[::-1], "the one that failed comes last for a while"


async def test_a_trunk_that_answers_late_is_the_only_one_that_calls(
    process: SipProcess, prompts: Prompts, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The phone of one sign-in never rings twice."""
    monkeypatch.setattr(caller_module, "SILENT_S", 0.2)
    rung: list[str] = []
    cluster = Cluster()
    async with (
        open_telephones("127.0.0.1", behaviour=lambda _: ANSWERS_LATE) as late,
        open_telephones("127.0.0.1", on_call=lambda *_: rung.append("other")) as other,
    ):
        trunks = [trunk_to(late), trunk_to(other)]
        calling = asyncio.ensure_future(caller_of(trunks, prompts, process).carry_out(job_to("001"), cluster.report))
        await until(lambda: trunks[0].error)
        assert trunks_for(trunks, "DE", time.monotonic()) == trunks[::-1], "others avoid it meanwhile"
        await calling
    assert cluster.reports == [("PRESSED", "", "")]
    assert not rung
    assert trunks_for(trunks, "DE", time.monotonic()) == trunks, "it works"


async def test_a_phone_does_not_ring_on_if_its_server_answers_after_the_end(
    process: SipProcess, prompts: Prompts
) -> None:
    async with open_telephones("127.0.0.1", behaviour=lambda _: ANSWERS_LATE) as telephones:
        caller = caller_of([trunk_to(telephones)], prompts, process)
        calling = asyncio.ensure_future(caller.carry_out(job_to("001"), Cluster().report))
        await until(lambda: telephones.active)
        calling.cancel()
        await until(lambda: not telephones.active, seconds=5)


async def test_without_a_trunk_that_works_there_is_no_line(process: SipProcess, prompts: Prompts) -> None:
    cluster = Cluster()
    async with open_telephones("127.0.0.1", behaviour=overloaded) as failing:
        await caller_of([trunk_to(failing)], prompts, process).carry_out(job_to("001"), cluster.report)
        only_france = trunk_to(failing, countries=("FR",))
        await caller_of([only_france], prompts, process).carry_out(job_to("001"), cluster.report)
    assert cluster.reports[0][0] == "NO_LINE"
    assert cluster.reports[1] == ("NO_LINE", "", "no trunk calls this country")


async def test_a_full_process_takes_no_further_call(
    process: SipProcess, prompts: Prompts, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The SIP library has no sound for the calls beyond its limit. They wait for a line."""
    monkeypatch.setattr(calls, "CALLS_MAX", 1)
    hangs_up = Behavior("hangs up", hangs_up_s=0.1)
    at_once: list[int] = []
    async with open_telephones(
        "127.0.0.1", on_call=lambda *_: at_once.append(telephones.active), behaviour=lambda _: hangs_up
    ) as telephones:
        caller, cluster = caller_of([trunk_to(telephones)], prompts, process), Cluster()
        await asyncio.gather(*(caller.carry_out(job_to("002"), cluster.report) for _ in range(2)))
    assert [report[0] for report in cluster.reports] == ["HUNG_UP"] * 2
    assert at_once == [1] * 2


async def test_a_challenge_that_is_over_ends_the_call(process: SipProcess, prompts: Prompts) -> None:
    async with open_telephones("127.0.0.1") as telephones:
        caller = caller_of([trunk_to(telephones)], prompts, process)
        calling = asyncio.ensure_future(caller.carry_out(job_to("008"), Cluster().report))
        await until(lambda: telephones.active)
        calling.cancel()
        await until(lambda: not telephones.active, seconds=5)


async def test_a_killed_sip_process_ends_its_calls_and_starts_again(prompts: Prompts) -> None:
    async with open_telephones("127.0.0.1") as telephones, sip_process() as process:
        cluster = Cluster()
        caller = caller_of([trunk_to(telephones)], prompts, process)
        calling = asyncio.ensure_future(caller.carry_out(job_to("008"), cluster.report))
        await until(lambda: telephones.active)
        process._process.kill()
        await calling
        assert cluster.reports[0][0] == "NO_LINE"
        await until(lambda: process.is_ready)
        await caller.carry_out(job_to("005"), cluster.report)
        assert cluster.reports[1][0] == "BUSY"


async def test_a_system_without_timer_slack_will_do(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sip, "TIMER_SLACK", tmp_path / "missing" / "timerslack_ns")
    sip.be_modest()


SWITCHBOARD = Behavior("switchboard", sound="switchboard", extension="12*3#", keys="#")


async def test_an_extension_is_dialled_at_a_switchboard(process: SipProcess, prompts: Prompts) -> None:
    cluster = Cluster()
    extensions = ("@12*3#", ",,12*3#", "@12,*,3#")
    async with open_telephones("127.0.0.1", behaviour=lambda _: SWITCHBOARD) as telephones:
        caller = caller_of([trunk_to(telephones)], prompts, process)
        dialled = [job_to(f"001x{extension}", after_greeting_ms=20_000) for extension in extensions]
        await asyncio.gather(*(caller.carry_out(errand, cluster.report) for errand in dialled))
    assert cluster.reports == [("PRESSED", "", "")] * len(extensions)


async def test_a_switchboard_that_hangs_up_is_not_a_user_who_refuses(process: SipProcess, prompts: Prompts) -> None:
    cluster = Cluster()
    hangs_up = Behavior("has no such extension", hangs_up_s=0.2)
    async with open_telephones("127.0.0.1", behaviour=lambda _: hangs_up) as telephones:
        caller = caller_of([trunk_to(telephones)], prompts, process)
        await caller.carry_out(job_to("001x12,"), cluster.report)
    assert cluster.reports == [("NO_ANSWER", "", "the extension was not reached")]
