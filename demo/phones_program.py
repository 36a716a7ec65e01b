"""The process behind `watchword up --phones`: simulated phones and apps, an SMS center, and the demo page."""

import asyncio
import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

import structlog

from agent.directory import load_kept
from cluster.node.bootstrap import CA_FILE
from cluster.node.signals import handling_signals
from connectors.sms.running import LEASE as TEXTS
from connectors.voice.running import LEASE as VOICE
from demo import agent
from demo.files import DevelopmentDirectory
from demo.program import is_listening, until_serving
from demo.telephones.app import LOOK_S, run_users
from demo.telephones.behavior import Behavior, behavior_of
from demo.telephones.handset import Handset
from demo.telephones.message_center import MessageCenter
from demo.telephones.telephone import Telephones
from frontends.site.services import PAGES
from tools.nodes.development_layout import LOOPBACK
from watchword.client import Client
from watchword.credentials import Credentials
from watchword.errors import NoAnswerInTime, WatchwordError
from watchword.profile import load_profile

if TYPE_CHECKING:
    from demo.tour.routes import Demo

RETRY_S: Final = 0.3


async def run(
    place: DevelopmentDirectory, demo: "Demo | None", ready: Callable[[], None], tell: Callable[[str], None]
) -> int:
    """Run until SIGTERM. `tell` receives a line of text for each call, text message and approval request."""

    def on_call(caller: str, number: str, behaviour: Behavior) -> None:
        tell(f"phone    {number} rings, from {caller}: {behaviour.text}")

    def on_text(_sender: str, number: str, words: str) -> None:
        tell(f"phone    {number} gets a text: {words}")
        if behavior_of(number).by_hand:
            telephones.handset.text = words

    log, trunk, center = structlog.get_logger(), place.layout.sip_trunk, place.layout.sms_center
    async with (
        Client(load_profile(place.profile)) as client,
        Telephones.open(trunk.host, trunk.port, on_call=on_call) as telephones,
        MessageCenter.open(center.host, on_text, center.port),
    ):
        await until_serving(client)
        apps, app = asyncio.Event(), demo.web.app if demo else ""
        working = asyncio.gather(
            _run_apps(client, place, app, apps.set, tell), _serve_demo(demo, client, telephones.handset)
        )
        waiting = asyncio.ensure_future(_tell_when_ready(client, {VOICE, TEXTS}, apps, ready))
        try:
            with handling_signals(working.cancel, log):
                await working
        except asyncio.CancelledError:
            return 0
        finally:
            waiting.cancel()
    raise AssertionError("it runs until it is canceled")


async def _serve_demo(demo: "Demo | None", client: Client, handset: Handset) -> None:
    """Run until canceled, with or without a demo."""
    if demo is not None:
        from demo.tour.server import serve

        await serve(demo, client, handset)
    await asyncio.Event().wait()


async def _tell_when_ready(client: Client, names: set[str], apps: asyncio.Event, ready: Callable[[], None]) -> None:
    """Call `ready` once the leases in `names` are held and the apps are ready."""
    while True:
        held = {lease.name for lease in (await client.get_phones()).leases if lease.held}
        if names <= held:
            await apps.wait()
            ready()
            return
        await asyncio.sleep(RETRY_S)


async def _run_apps(
    operator: Client, place: DevelopmentDirectory, app: str, ready: Callable[[], None], tell: Callable[[str], None]
) -> None:
    """Simulate users of the Watchword app, if it is served."""
    while app and not is_listening(LOOPBACK, place.layout.app_port):  # noqa: ASYNC110 - another process listens
        await asyncio.sleep(RETRY_S)
    if not app or (await operator.get_settings()).app_address != app:
        ready()
        return
    tls = ssl.create_default_context(cafile=place.path / CA_FILE)
    await run_users(operator, partial(_number_shown, operator, place), app, tls, ready, tell)


async def _look(screen: Client, question_id: str) -> str:
    """A node answers a poll just before its deadline, which it misses if the machine is busy for a moment."""
    while True:
        with suppress(NoAnswerInTime):
            return (await screen.await_(question_id, timeout_s=LOOK_S)).number


async def _number_shown(operator: Client, place: DevelopmentDirectory, question_id: str) -> str:
    """Return the number that the user sees. Only the front end that began the sign-in receives it.

    That is the command line or one of the agent's programs, so this asks with the certificate of each.
    """
    if number := await _look(operator, question_id):
        return number
    profile, kept = load_profile(place.profile), load_kept(place.path / agent.DIRECTORY)
    for services, (key, chain) in kept.certificates.items() if kept else ():
        if {"radius", *PAGES} & set(services.split("+")):
            with suppress(WatchwordError):
                async with Client(profile, credentials=Credentials(profile.ca_file.read_bytes(), chain, key)) as screen:
                    if number := await _look(screen, question_id):
                        return number
    return ""
