"""What the access rules of a stored cluster decide for each of its users."""

import asyncio
import tomllib
from collections import defaultdict
from pathlib import Path

from cluster.state.core.commands import VERSION
from tests.released.releases import StoredCluster
from watchword.internal_client import InternalClient
from watchword.profile import load_profile


def start_with_contractor(stored: StoredCluster) -> None:
    for number in (1, 2, 3):
        stored.serve(number)
    stored.until_serving()
    stored.answer("user", "add", "contractor")  # the only rule of some archives names a group without members
    stored.answer("user", "set", "contractor", "--group", "Contractors")


async def read_decisions(stored: StoredCluster) -> dict[str, dict[str, str]]:
    """By application, and then by the action and its rule, the users for whom that rule decides."""
    async with InternalClient(load_profile(Path(stored.environment["WATCHWORD_PROFILE"])), timeout_s=30) as client:
        while (await client.get_status()).command_version < VERSION:  # noqa: ASYNC110 - nothing announces it
            await asyncio.sleep(0.1)
        rules = tomllib.loads((await client.get_rules()).file.decode())["rules"]
        of_site = tomllib.loads((await client.get_site()).file.decode())["applications"].keys()
        applications = {name for each in rules for name in each.get("applications", ())}
        applications |= {"dev", "limited"} & of_site  # an unknown application is rejected now
        users = [each.user_id for each in (await client.list_users(page_size=1_000)).users]
        found = {}
        for user in users:  # reads that are made together share a log entry
            pairs = [(user, each) for each in applications]
            found |= zip(pairs, await asyncio.gather(*(client.explain_rules(*each) for each in pairs)), strict=True)
    names = defaultdict(lambda: defaultdict(list))
    for (user, application), explained in sorted(found.items()):
        names[application][f"{explained.action} {explained.rule}".strip()].append(user)
    return {name: {rule: " ".join(users) for rule, users in by_rule.items()} for name, by_rule in names.items()}
