"""What 50,000 directory groups cost: the connector's work, the stored names, and a picker's search.

The directory is a real OpenLDAP, and the node has its real services but no Raft: python -m bench.groups
"""

import asyncio
import json
import subprocess
import time
from collections.abc import Awaitable, Callable
from contextlib import closing
from functools import partial
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Any, Final

from bench.console_reads import Held
from bench.directory import SERVICE, TUNING
from cluster.state.rules.records import GROUP_NAMES
from connectors.directory.configuration import load_configuration
from connectors.directory.group_names import publish_names
from connectors.directory.run import now_ms
from frontends.console.choices import KINDS
from tests.support.radius.in_process import written
from tests.support.radius.openldap import PEOPLE, SERVICE_PASSWORD, OpenLdap
from tests.support.rules.organization import organization
from watchword.v1.people_pb2 import HeldLease

GROUPS: Final = 50_000
WORDS: Final = ("App", "Share", "Mail", "VPN", "Finance", "Sales", "Berlin", "Zürich", "Read", "Write", "Admins")
SEARCHES: Final = ("", "a", "vpn", "zürich-read", "04711", "no such group")


def entry(name: str) -> str:
    return f"\ndn: cn={name},dc=example\nobjectClass: groupOfNames\ncn: {name}\nmember: {SERVICE}\n"


async def cost(work: Callable[[], Awaitable[object]], held: Held) -> dict[str, float]:
    """Milliseconds: on the clock, of this process (connector or console, and node), and the longest in the loop."""
    held.longest_s, began, used = 0.0, time.monotonic(), time.process_time()
    await work()
    figures = time.monotonic() - began, time.process_time() - used, held.longest_s
    return {name: round(each * 1e3) for name, each in zip(("ms", "processor_ms", "held_ms"), figures, strict=True)}


async def measure(folder: Path, slapd: OpenLdap) -> dict[str, Any]:
    written(folder / "password", SERVICE_PASSWORD)
    text = f'profile = "unused"\n[directory]\nkind = "ldap"\nservers = ["{slapd.tls}"]\nca_file = "{slapd.ca_file}"\n'
    text += f'bind_name = "{SERVICE}"\nbase = "dc=example"\npassword = "file:password"\n[[items]]\nname = "all"'
    configuration, held = load_configuration(written(folder / "directory.toml", text)), Held()
    async with organization(folder) as org:
        connector = org.role("connector")
        lease = HeldLease(name="directory", epoch=(await connector.acquire_lease("directory", 3600)).epoch)
        await connector.report_groups(lease.name, lease.epoch, [])

        def parts() -> dict[bytes, bytes]:
            return {
                key: org.node.state.read_packed(GROUP_NAMES, key) or b"" for key in org.node.state.keys(GROUP_NAMES)
            }

        async def listing(since_ms: int = 0) -> dict[str, float]:
            before, figures = (
                parts(),
                await cost(partial(publish_names, connector, configuration, lease, since_ms), held),
            )
            return figures | {
                "stored_bytes": sum(len(each) for key, each in parts().items() if before.get(key) != each)
            }

        found = {"first listing": await listing()}
        add = ("ldapadd", "-x", "-H", slapd.plain, "-D", SERVICE, "-w", SERVICE_PASSWORD)
        await asyncio.to_thread(subprocess.run, add, input=entry("New").encode(), check=True, capture_output=True)
        found["listing after a new group"] = await listing()
        found["run without a new group"] = await listing(now_ms() + 3_600_000)
        staff: Any = type("Staff", (), {"client": org.operator})
        for each in SEARCHES:
            found[f"picker: {each!r}"] = await cost(partial(KINDS["groups"], staff, each), held)
        return found


def main() -> None:
    random = Random(0)
    entries = "".join(entry(f"{'-'.join(random.sample(WORDS, 3))}-{number:05}") for number in range(GROUPS))
    with (
        TemporaryDirectory() as name,
        closing(OpenLdap(Path(name), PEOPLE + entries, TUNING, log_level="none")) as slapd,
    ):
        print(json.dumps(asyncio.run(measure(Path(name), slapd)), indent=1, ensure_ascii=False))


if __name__ == "__main__":
    main()
