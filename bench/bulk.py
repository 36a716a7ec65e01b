"""How long commands for many users take, at one node of the recovery benchmark's site.

    python -m bench.bulk --users 50000 --last-release 50000 --rounds 3

sync          `directory sync --full` from OpenLDAP, where one user in a
              hundred has changed, with ten sign-ins a second
user-list     `user list --all`, at an idle node like the later steps
user-import   `user import` of a tenth as many new users
token-delete  `token delete -` for one user in fifty

The exit code is 1 if a step or a sign-in fails.
"""

import argparse
import asyncio
import time
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from typing import Final

from bench.backups import profile_file
from bench.directory import Directory
from bench.population import token_id
from bench.recovery import RELEASE, Ratio, Results, attempt, judge_ratios, open_sites, parse_options, run
from bench.recovery_steps import Site, children_s, until_idle
from datastore.private_files import replace_file
from frontends.site.texts import dump_toml

STEPS: Final = ("sync", "user-list", "user-import", "token-delete")
RATIOS: Final = (
    Ratio("a synchronization, against its processor time", "sync_s", "sync_processor_s", 1.3),
    Ratio("user list --all, against the last release", "user_list_s", "user_list_s", 0.6, RELEASE),
    Ratio("user import, against the last release", "user_import_s", "user_import_s", 0.6, RELEASE),
    Ratio("token delete -, against the last release", "token_delete_s", "token_delete_s", 0.6, RELEASE),
)
CHANGED_ONE_IN, IMPORTED_ONE_IN, DELETED_ONE_IN = 100, 10, 50


async def synchronize(ldap: Directory, site: Site, _round: int) -> None:
    """The processor time is that of the command and the node."""
    cluster = await site.grow_to(1)
    replace_file(site.scratch / "password", ldap.secrets["directory"])
    access = ldap.connection | {"kind": "ldap", "ca_file": str(ldap.ca_file), "password": "file:password"}
    tables = {"profile": str(profile_file(cluster)), "directory": access, "items": ldap.table["items"]}
    replace_file(site.scratch / "directory.toml", dump_toml(tables).encode())
    async with site.signing_in(cluster, "sync") as load:
        began = time.time()
        before_s = cluster.used_s() + children_s()
        answer = await site.watchword("directory", "sync", "--full", "--config", site.scratch / "directory.toml")
        ended = time.time()
        site.save("sync_s", ended - began)
        site.save("sync_processor_s", cluster.used_s() + children_s() - before_s)
    assert (answer["people"], len(answer["changes"])) == (site.users, len(range(0, site.users, CHANGED_ONE_IN)))
    site.save("sync_p99_ms", load.during((began, ended))["p99_ms"])


async def list_users(site: Site, _round: int) -> None:
    answer = await site.watchword("user", "list", "--all", *await _idle_profile(site), figure="user_list")
    assert len(answer["users"]) >= site.users


async def import_users(site: Site, number: int) -> None:
    count = site.users // IMPORTED_ONE_IN
    rows = (
        f"new{each},+491712{each:06},new{each}@example.com\n" for each in range(number * count, (number + 1) * count)
    )
    file = site.scratch / f"users-{number}.csv"
    file.write_text("user,phone,mail\n" + "".join(rows), encoding="ascii")
    await site.watchword("user", "import", file, "--yes", *await _idle_profile(site), figure="user_import")


async def delete_tokens(site: Site, number: int) -> None:
    count = site.users // DELETED_ONE_IN
    given = "\n".join(map(token_id, range(number * count, (number + 1) * count))).encode()
    answer = await site.watchword(
        "token", "delete", "-", *await _idle_profile(site), figure="token_delete", given=given
    )
    assert len(answer["tokens"]) == count


async def _idle_profile(site: Site) -> tuple[str, Path]:
    """Wait until the node is idle, and return the option with its profile."""
    cluster = await site.grow_to(1)
    await until_idle(cluster)
    return "--profile", profile_file(cluster)


async def measure(options: argparse.Namespace, users: int, scratch: Path, results: Results) -> bool:
    """Return whether all steps succeeded. The releases take turns, and the first of a round is the last of the next."""
    steps: dict[str, Callable[[Site, int], Awaitable[None]]] = {
        "user-list": list_users,
        "user-import": import_users,
        "token-delete": delete_tokens,
    }
    succeeded = []
    with ExitStack() as stack:
        if "sync" in options.only:
            ldap = stack.enter_context(closing(await asyncio.to_thread(Directory, scratch / "ldap", users)))
            steps["sync"] = partial(synchronize, ldap)
        async with open_sites(options, users, scratch, results) as sites:
            for step in filter(options.only.__contains__, STEPS):
                for number in range(options.rounds):
                    if step == "sync":
                        await asyncio.to_thread(
                            ldap.set_display_names, range(0, users, CHANGED_ONE_IN), f"Name {number}"
                        )
                    for site in [*sites.values()][:: -1 if number % 2 else 1]:
                        succeeded.append(await attempt(site, step, steps[step](site, number)))
    return all(succeeded)


if __name__ == "__main__":
    raise SystemExit(run(parse_options("bulk", __doc__, STEPS), measure, partial(judge_ratios, ratios=RATIOS)))
