"""What the review of a change costs a node with 100,000 users, and for how long it holds the event loop.

Each user is in three of 60 directory groups, so few users are alike. Both figures are processor time, and the exit code
is 1 if a review takes two seconds or more on a site with a console, which has an index of users.
It needs no cluster: python -m bench.review
"""

import asyncio
import json
import sys
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from random import Random
from typing import Final

import tomli_w

from bench.console_reads import NOW_MS, USERS_COUNT, Held, cost, first_state
from bench.population import user_id
from cluster.node.interpreter import prepare
from cluster.services.core.slices import run_in_slices
from cluster.services.rules import dry_run, population, traits
from cluster.services.rules.policies import Policy, policy_in_effect
from cluster.services.rules.rule_file import rules_in
from cluster.services.staff.user_index import UserIndex
from cluster.state.apply import Record, State
from cluster.state.core.rule_index import RuleIndex
from cluster.state.rules.records import DIRECTORY_REPORTS, MEMBERSHIPS, DirectoryReport, GroupReport
from watchword.v1.rules_pb2 import AccessReview

REVIEW_MS_MAX: Final = 2_000
GROUPS: Final = [f"group-{number}" for number in range(60)]
APPLICATIONS: Final = {f"gateway-{number}": {"kind": "radius", "password": "ldap"} for number in range(40)}
PERMITTED: Final = {name: (f"directory:{group}",) for name, group in zip(APPLICATIONS, GROUPS, strict=False)}
RULES: Final = [
    'groups = ["directory:group-40"]\naction = "deny"',
    'networks = ["10.0.0.0/8", "192.0.2.0/24"]\ngroups = ["directory:group-41"]\naction = "skip"',
    'groups = ["directory:group-42"]\nunenrolled = "allow"\nuntil = 2999-12-31',
    *(
        f'applications = ["{name}"]\ngroups = ["directory:{GROUPS[-1 - number % 17]}"]\nmethods = ["code", "app"]'
        for number, name in enumerate(APPLICATIONS)
    ),
]
WITHOUT_INDEX: Final = "that rule, on a site without a console"
STRICTER: Final = 'groups = ["directory:group-43"]\nmethods = ["passkey"]'


def memberships() -> Iterator[Record]:
    random, report = Random(0), DirectoryReport(NOW_MS, tuple(GroupReport(each, exists=True) for each in GROUPS))
    yield DIRECTORY_REPORTS.name, b"directory", DIRECTORY_REPORTS.encode(report)
    for number in range(USERS_COUNT):
        own = (("directory", tuple(sorted(random.sample(GROUPS, 3)))),)
        yield MEMBERSHIPS.name, user_id(number).encode(), MEMBERSHIPS.encode(own)


def index_of(rules: list[str]) -> RuleIndex:
    return RuleIndex(rules_in("".join(f'[[rules]]\nname = "{hash(each)}"\n{each}\n' for each in rules).encode()))


async def reviewed(state: State, users: UserIndex | None, before: Policy, after: Policy) -> AccessReview:
    """Do what `RulesService` does for a dry run. A site without a console has no index of `users`."""
    sides = await asyncio.to_thread(population.sides_of, before, after)
    apart = await run_in_slices(traits.find_special_users(state, state, after.index, NOW_MS))
    samples = users.samples(apart) if users else traits.everyone(state, apart)
    found = await run_in_slices(dry_run.try_change(sides, samples, NOW_MS))
    assert found.review.changes, "each of these changes affects some users"
    return found.review


async def measure() -> dict[str, dict[str, float]]:
    first, users, held = first_state(), UserIndex(), Held()
    state = State.load(first.position, sorted([*first.records(), *memberships()]))
    prepare()
    await run_in_slices(users.refresh(state))
    site = tomli_w.dumps({"applications": APPLICATIONS}).encode()
    before = replace(policy_in_effect(state, NOW_MS), site_file=site).with_proposal(index_of(RULES), PERMITTED)
    stricter, other = before.with_proposal(index_of([STRICTER, *RULES]), {}), {"gateway-7": ("directory:group-8",)}
    reviews = {
        "a rule for all 40 applications": partial(reviewed, state, users, before, stricter),
        "permitted groups": partial(reviewed, state, users, before, before.with_proposal(None, other)),
        WITHOUT_INDEX: partial(reviewed, state, None, before, stricter),
    }
    return {name: await cost(review, held, times=1) for name, review in reviews.items()}


def main() -> None:
    found = asyncio.run(measure())
    print(json.dumps(found, indent=1))
    sys.exit(any(each["processor_ms"] >= REVIEW_MS_MAX for name, each in found.items() if name != WITHOUT_INDEX))


if __name__ == "__main__":
    main()
