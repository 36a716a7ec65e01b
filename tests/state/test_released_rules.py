"""Random rules without `continue` decide as they did in each release that has rules."""

from itertools import product
from random import Random

import pytest

from cluster.state.browsers.commands import RememberBrowser
from cluster.state.core.codec import pack
from cluster.state.core.records import AccessContext
from cluster.state.rules import revisions
from cluster.state.rules.commands import Assess, ReplaceRules
from cluster.state.rules.records import Action, Rule, Unenrolled
from cluster.state.sessions.commands import RequestSetupLink
from cluster.state.sessions.records import Proof
from cluster.state.sign_in.commands import Exempt, Verify
from tests.released.releases import COMMAND_VERSIONS, program_cases
from tests.state import version_checks
from tests.state.version_scenarios import Recorder
from tests.support.state.fixtures import FRONTEND

NAMES = ["anna", "ben", "carl", "new"]
GROUPS = ["sales", "admins"]
APPLICATIONS = ["vpn", "wiki", "entra"]
NETWORKS = [(bytes([10, 0, 0, 0]), 8), (bytes([10, 1, 0, 0]), 16)]
ADDRESSES = ["", "", "10.1.2.3", "10.2.0.1", "192.0.2.7"]


def random_rule(random: Random, number: int) -> Rule:
    def some(values: list) -> tuple:
        return tuple(random.sample(values, random.choice([0, 0, 0, 1, 2])))

    return Rule(
        f"Rule {number}",
        *map(some, (APPLICATIONS, GROUPS, NAMES, NETWORKS)),
        action=random.choice([*Action, Action.REQUIRE, Action.REQUIRE]),
        methods=some([Proof.CODE, Proof.PASSKEY, Proof.BYPASS]),
        remember_ms=random.randrange(3) * 3_600_000,
        unenrolled=random.choice([*Unenrolled]),
        report_only=random.random() < 0.15,
    )


def signing_in(version: int, seed: int) -> Recorder:
    """A log in which users ask for all that rules decide, under a random list."""
    random, site = (
        Random(seed),
        Recorder(version, frontends_exempt=1, **({"lenient_unknown_address": seed % 2} if version > 7 else {})),
    )
    for name in NAMES[:3]:
        site.user(name, group="; ".join(random.sample(GROUPS, random.randint(0, 2))))
    site.add_user(NAMES[3])
    for revision in range(2):  # the events of the second one have the old and new values
        rules = revisions.pack_rules([random_rule(random, each) for each in range(random.randint(2, 5))])
        site.ok(ReplaceRules(revision, site.upload(b"# rules"), site.upload(rules)))
    for number, (name, application) in enumerate(product(NAMES, APPLICATIONS)):
        access, is_entra = AccessContext(application, random.choice(ADDRESSES), True), application == "entra"
        commands = [
            Assess(name, application, needs_factor=is_entra, can_forward=application == "vpn"),
            RequestSetupLink(name, True, application, needs_factor=is_entra),
            Exempt(name, application=application, network=True),
            Verify(name, "000000" if name == NAMES[3] else site.code(name), "", application),
            RememberBrowser(name, bytes([number]) * 32, Proof.CODE, "", application, needs_factor=is_entra),
        ]
        site.now_ms += 1
        site.entry([pack(e, request_id=f"{number}-{e.KIND}", client=FRONTEND, access=access) for e in commands])
    return site


WITH_RULES = [release for release, version in COMMAND_VERSIONS.items() if version >= ReplaceRules.SINCE]


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("release", "seeds"), program_cases(product(WITH_RULES, (15, 300)), (WITH_RULES[-1], 15)))
def test_rules_without_the_option_decide_as_in_each_release(release: str, seeds: int) -> None:
    """The release's own program replays the logs. Its digest covers all results and events."""
    version = COMMAND_VERSIONS[release]
    logs = [signing_in(version, seed).log for seed in range(seeds)]
    by_release = version_checks._as_released(logs, version)
    assert len(by_release) == seeds
    found = [each.replay() for each in by_release]
    assert [each[:2] for each in found] == [(each.digest, each.records_hash) for each in by_release]
    outcomes = " ".join(outcome for each in found for outcome in each[2])
    for each in ("RULE_DENIED", "RULE_METHOD", "exempted", "forwarded", "browser_remembered"):
        assert each in outcomes
