"""What one synchronization costs a domain controller that has 10,000 groups, 50 of them in use.

The controller is a real Samba, which needs root. The connector makes one ordinary run, after a first run has added the
users: python -m bench.domain_groups
"""

import asyncio
import json
import os
import subprocess
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.support.directory import examples, samba
from tests.support.directory.examples import STAFF, VPN, person
from tests.support.directory.servers import ldif
from tests.support.radius.in_process import written
from tests.support.rules.examples import rule
from tests.support.rules.organization import organization
from tests.warm_start import COMMAND

USERS, GROUPS, IN_USE, MEMBERS = 1_000, 10_000, 50, 10


def entries() -> str:
    """Each group in use has ten users. Every other one also has a nested group, with ten more."""
    users = [f"CN=user{number},{STAFF}" for number in range(USERS)]
    groups = []
    for number in reversed(range(GROUPS)):
        members = users[number * MEMBERS : (number + 1) * MEMBERS] or [users[number % USERS]]
        nested = [f"CN=group{number + IN_USE},{STAFF}"] if number < IN_USE and number % 2 else []
        groups.append(ldif(f"CN=group{number},{STAFF}", "group", member=members + nested))
    people = (person(f"user{number}") for number in range(USERS))
    return "".join([ldif(STAFF, "organizationalUnit"), *people, *groups, ldif(VPN, "group", member=users)])


def processor_s(domain: samba.Domain) -> float:
    fields = Path(f"/proc/{domain.process.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


async def measure(folder: Path, domain: samba.Domain) -> dict[str, float]:
    written(folder / "password", samba.READER_PASSWORD)
    async with organization(folder) as org:
        text = examples.active_directory(domain).replace("timeout_s = 10", "timeout_s = 600")
        file = written(folder / "directory.toml", f'profile = "{org.profile("connector")}"\n{text}')
        await org.apply(rule(f"groups = {json.dumps([f'group{number}' for number in range(IN_USE)])}"))

        async def cost_s() -> float:
            before_s, command = processor_s(domain), [*COMMAND, "directory", "sync", "--config", str(file)]
            await asyncio.to_thread(subprocess.run, command, check=True, stdout=subprocess.DEVNULL)
            stored = await org.role("connector").list_memberships("directory")
            assert sum(map(len, stored.values())) == IN_USE * MEMBERS * 3 // 2, "the members are wrong"
            reported = (await org.role("connector").get_wanted_groups("directory")).reported
            assert not [each.problem for each in reported if each.problem], "a group was not read"
            return round(processor_s(domain) - before_s, 1)

        return {"first_run_s": await cost_s(), "later_run_s": await cost_s()}


def main() -> None:
    with TemporaryDirectory() as name, closing(samba.Domain(Path(name) / "dc", entries())) as domain:
        figures = asyncio.run(measure(Path(name), domain))
    print(json.dumps(figures, indent=1))


if __name__ == "__main__":
    main()
