"""The process behind `watchword up --phones`: simulated phones and apps, an SMS center, and the demo page."""

import asyncio
import ssl
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

import structlog

from cluster.node.bootstrap import CA_FILE
from cluster.node.configuration.options import load_configuration
from cluster.node.errors import NodeError
from cluster.node.key_ring import load_keks
from cluster.node.restore.source import read_node
from cluster.node.signals import handling_signals
from cluster.services.challenges.challenges import challenge_id
from cluster.state.apply import State
from cluster.state.challenges.records import CHALLENGES
from connectors.sms.running import LEASE as TEXTS
from connectors.voice.running import LEASE as VOICE
from datastore.errors import DatastoreError
from datastore.files import RealFiles
from datastore.recipients import OpeningKeys
from demo.calls import has_calls
from demo.files import DevelopmentDirectory
from demo.program import is_listening, wait_until_serving
from demo.telephones.app import run_users
from demo.telephones.behavior import Behavior, behavior_of
from demo.telephones.handset import Handset
from demo.telephones.message_center import MessageCenter
from demo.telephones.telephone import Telephones
from tools.nodes.development_layout import LOOPBACK
from watchword.client import TIMEOUT_S_MAX
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

if TYPE_CHECKING:
    from demo.tour.routes import Demo

RETRY_S: Final = 0.3
READINGS: Final = 3


async def run(
    place: DevelopmentDirectory, demo: Demo | None, ready: Callable[[], None], tell: Callable[[str], None]
) -> int:
    """Run until SIGTERM. `tell` receives a line of text for each call, text message and approval request."""

    def on_call(caller: str, number: str, behaviour: Behavior) -> None:
        tell(f"phone    {number} rings, from {caller}: {behaviour.text}")

    def on_text(_sender: str, number: str, words: str) -> None:
        tell(f"phone    {number} gets a text: {words}")
        if behavior_of(number).by_hand:
            telephones.handset.text = words

    log = structlog.get_logger()
    trunk = place.layout.sip_trunk
    center = place.layout.sms_center
    profile = load_profile(place.profile)
    async with (
        InternalClient(profile, timeout_s=TIMEOUT_S_MAX) as client,  # all programs start at once
        InternalClient(profile) as page_client,
        Telephones.open(trunk.host, trunk.port, on_call=on_call) as telephones,
        MessageCenter.open(center.host, on_text, center.port),
    ):
        await wait_until_serving(client)
        apps = asyncio.Event()
        app = demo.web.app if demo else ""
        working = asyncio.gather(
            _run_apps(client, place, app, apps.set, tell), _serve_demo(demo, page_client, telephones.handset)
        )
        waiting = asyncio.ensure_future(
            _tell_when_ready(client, {VOICE, TEXTS} if has_calls() else {TEXTS}, apps, ready)
        )
        try:
            with handling_signals(working.cancel, log):
                await working
        except asyncio.CancelledError:
            return 0
        finally:
            waiting.cancel()
    raise AssertionError("it runs until it is canceled")


async def _serve_demo(demo: Demo | None, client: InternalClient, handset: Handset) -> None:
    """Run until canceled, with or without a demo."""
    if demo is not None:
        from demo.tour.server import serve

        await serve(demo, client, handset)
    await asyncio.Event().wait()


async def _tell_when_ready(
    client: InternalClient, names: set[str], apps: asyncio.Event, ready: Callable[[], None]
) -> None:
    """Call `ready` once the leases in `names` are held and the apps are ready."""
    while True:
        held = {lease.name for lease in (await client.get_phones()).leases if lease.held}
        if names <= held:
            await apps.wait()
            ready()
            return
        await asyncio.sleep(RETRY_S)


async def _run_apps(
    operator: InternalClient,
    place: DevelopmentDirectory,
    app: str,
    ready: Callable[[], None],
    tell: Callable[[str], None],
) -> None:
    """Simulate users of the Watchword app, if it is served."""
    while app and not is_listening(LOOPBACK, place.layout.app_port):  # noqa: ASYNC110 - another process listens
        await asyncio.sleep(RETRY_S)
    if not app or (await operator.get_settings()).app_address != app:
        ready()
        return
    tls = ssl.create_default_context(cafile=place.path / CA_FILE)
    await run_users(operator, partial(_number_shown, place), app, tls, ready, tell)


async def _number_shown(place: DevelopmentDirectory, question_id: str) -> str:
    """Return the number that the user sees.

    The cluster tells it only to the front end that began the sign-in, which may be a developer's own program. So the
    simulated user reads it from the files of the demo's nodes.
    """
    for file in [*place.configurations().values()] * READINGS:
        with suppress(NodeError, DatastoreError):  # the node may be replacing a file
            state = await asyncio.to_thread(_stored_state, file)
            if challenge := state.read(CHALLENGES, challenge_id(question_id)):
                return challenge.answer
    return ""


def _stored_state(file: Path) -> State:
    node = load_configuration(file)
    files = RealFiles()
    return read_node(files, node.directory, OpeningKeys(load_keks(node, files))).state
