"""`watchword up --phones`: simulated phones, and the site's tables for the connectors that call them.

With `--web`, some users also have simulated Watchword apps. Calls, text messages and approval requests are printed.
"""

import asyncio
import multiprocessing
import os
from dataclasses import dataclass, field
from multiprocessing.synchronize import Event
from typing import TYPE_CHECKING, Any

from demo.calls import has_calls
from demo.files import DevelopmentDirectory
from demo.program import DevelopmentProgram
from demo.telephones.behavior import BEHAVIORS, PREFIX, USERS, YES
from watchword.internal_client import InternalClient
from watchword.v1.phones_pb2 import Country

if TYPE_CHECKING:
    from demo.tour.routes import Demo


@dataclass(slots=True)
class DevelopmentPhones(DevelopmentProgram):
    """The simulated phones. `app` is the URL of the Watchword app; it and `demo` need `--web`.

    `ready` is set once the connectors accept jobs and the simulated apps are activated.
    """

    option = "--phones"
    place: DevelopmentDirectory = field(kw_only=True)
    app: str = field(kw_only=True)
    demo: Demo | None = None
    ready: Event = field(default_factory=multiprocessing.get_context("fork").Event)

    @classmethod
    def make(cls, place: DevelopmentDirectory, app: str) -> DevelopmentPhones:
        """Create the directory."""
        directory = place.path / "phones"
        directory.mkdir(mode=0o700, exist_ok=True)
        return cls(directory, place=place, app=app)

    async def prepare(self, client: InternalClient) -> dict[str, Any]:
        """Complete the site, and allow the country of the simulated numbers."""
        from demo.site import SMPP_SECRET, add_missing

        center = self.place.layout.sms_center
        smpp = {
            "host": center.host,
            "port": center.port,
            "tls": False,
            "system_id": "watchword",
            "password": f"secret:{SMPP_SECRET}",
        }
        tables = {
            "calls": {"trunk": [{"server": str(self.place.layout.sip_trunk), "caller_id": "+493023125000"}]},
            "texts": {"sender": "Watchword", "smpp": smpp},
        }
        if not has_calls():
            del tables["calls"]
        await add_missing(client, tables, {SMPP_SECRET: lambda: b"any"})  # the simulator accepts any password
        if not any(country.country == "DE" for country in (await client.get_phones()).countries):
            await client.set_countries([Country(country="DE", calls=True, texts=True, home=True)])
        return {}

    def serve(self) -> int:
        from demo.phones_program import run

        with os.fdopen(self.terminal, "w", buffering=1) as terminal:

            def tell(line: str) -> None:
                print(line, file=terminal)

            return asyncio.run(run(self.place, self.demo, self.ready.set, tell))

    async def is_ready(self) -> bool:
        return self.ready.is_set() or self.has_ended()

    def lines(self) -> list[str]:
        number = f"{PREFIX[:3]} {PREFIX[3:5]} {PREFIX[5:]}"
        return [
            "phones",
            *(
                f"  {number}{ending}  {behaviour.text}"
                for ending, behaviour in BEHAVIORS.items()
                if self.app or not behaviour.by_hand
            ),
            *(f"  {person:16} {behaviour}" for person, behaviour in (USERS.items() if self.app else ())),
            "  Calls, text messages and approval requests are shown in the terminal.",
        ]

    def first_steps(self) -> list[str]:
        return [
            f"user set alice --phone {PREFIX}001 --method {'call --allow text' if has_calls() else 'text'}",
            *(["verify alice --by call"] if has_calls() else []),
            "verify alice --by text",
            *([f"verify {YES} --by app"] if self.app else []),
        ]
