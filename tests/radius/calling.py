"""Telephones, connectors and RADIUS servers around a real cluster, for sign-ins by call and by text."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path

import structlog

from agent.machine.client_files import stage_client_files
from connectors.jobs import Report, serve_jobs
from connectors.voice.configuration import load_configuration
from connectors.voice.running import run
from demo.telephones.behavior import Behavior
from demo.telephones.telephone import Telephones
from frontends.sign_in.cluster import WatchwordCluster
from tests.support.app_phone import Phone
from tests.support.end_to_end.running import Cluster
from tests.support.radius.in_process import Running, serving
from tests.support.radius.serving import frontend
from tests.support.voice.calling import short_prompts, until
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.administration_pb2 import ROLE_CALLER
from watchword.v1.errands_pb2 import Errand
from watchword.v1.people_pb2 import METHOD_PHONE_CALL, METHOD_TEXT_MESSAGE, Methods, Person, PersonChange
from watchword.v1.phones_pb2 import Country
from watchword.v1.settings_pb2 import CALL_EXPECTS_HASH, Settings

VOICE_FILE = """profile = "client/client.toml"
address = "{host}"

[[trunk]]
server = "{host}:{port}"
caller_id = "+493023125000"
"""
HOST = "127.0.0.1"
NUMBERS = "+49302312"  # the last three digits after it say how the telephone behaves
LOG = structlog.get_logger()


@dataclass
class Office:
    """A cluster whose people have telephones. `rung` has the number of each call, `texts` the last code by number."""

    cluster: Cluster
    directory: Path
    operator: InternalClient
    rung: list[str] = field(default_factory=list)
    texts: dict[str, str] = field(default_factory=dict)

    async def employ(self, name: str, phone: str) -> None:
        """Add somebody who may be called and texted. `phone`: four digits after NUMBERS."""
        await self.operator.add_user(name)
        methods = Methods(methods=[METHOD_PHONE_CALL, METHOD_TEXT_MESSAGE])
        person = Person(phone=NUMBERS + phone, method=METHOD_PHONE_CALL, allowed=methods)
        await self.operator.put_people([PersonChange(user_id=name, person=person)])

    async def text_to(self, phone: str) -> str:
        await until(lambda: NUMBERS + phone in self.texts)
        return self.texts.pop(NUMBERS + phone)

    @asynccontextmanager
    async def app(self, name: str) -> AsyncIterator[tuple[Phone, InternalClient]]:
        """Somebody's phone with the app, and the connection of its server."""
        address = "https://app.example.org"
        await self.operator.set_settings(Settings(passkey_domain="example.org", app_address=address))
        await self.operator.add_user(name)
        code = (await self.operator.issue_activation(name)).code
        async with InternalClient(load_profile(self.directory / "client.toml"), timeout_s=20.0) as relay:
            phone = Phone(address)
            await phone.activate(relay, code)
            yield phone, relay

    def rings(self, phone: str) -> int:
        return self.rung.count(NUMBERS + phone)

    @asynccontextmanager
    async def radius(self, options: str, node: int | None = None) -> AsyncIterator[Running]:
        """A RADIUS server with a connection of its own, to all nodes or to one. All have the same certificate."""
        profile = load_profile(self.directory / "client.toml")
        used = profile if node is None else profile.at(self.cluster.profile.endpoints[node - 1])
        async with (
            InternalClient(used, timeout_s=20.0) as client,
            serving(self.directory, options, WatchwordCluster(client, client.stream())) as running,
        ):
            yield running


@asynccontextmanager
async def office(directory: Path) -> AsyncIterator[Office]:
    async with AsyncExitStack() as stack:
        cluster = await asyncio.to_thread(Cluster.start, directory / "cluster")
        stack.callback(cluster.close)
        operator = await stack.enter_async_context(cluster.client(timeout_s=20.0))
        found = Office(cluster, await asyncio.to_thread(frontend, cluster, "relay"), operator)

        def on_call(_caller: str, number: str, _behavior: Behavior) -> None:
            found.rung.append(number)

        telephones = await stack.enter_async_context(Telephones.open(HOST, on_call=on_call))
        with stage_client_files(directory / "client", "phones") as made:
            answer = await operator.add_client("phones", [ROLE_CALLER], made.request)
            made.finish(answer.certificate_chain, answer.root_certificate, cluster.profile.endpoints)
        await operator.set_countries([Country(country="DE", calls=True, texts=True, home=True)])
        short_prompts(directory / "prompts")
        await operator.set_settings(Settings(call_expects=CALL_EXPECTS_HASH))  # these prompts name no digit
        voice = directory / "voice.toml"
        voice.write_text('prompts = "prompts"\n' + VOICE_FILE.format(host=HOST, port=telephones.port))

        async def text(errand: Errand, _report: Report) -> None:
            found.texts[errand.to] = errand.text_code

        texting = await stack.enter_async_context(InternalClient(load_profile(directory / "client" / "client.toml")))
        tasks = [
            asyncio.ensure_future(run(load_configuration(voice), LOG)),
            asyncio.ensure_future(serve_jobs(texting, "texts", text, LOG)),
        ]
        try:
            async with asyncio.timeout(60):
                while len([lease for lease in (await operator.get_phones()).leases if lease.held]) < 2:  # noqa: ASYNC110
                    await asyncio.sleep(0.1)
            yield found
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
