"""Names are bound to their groups, and rules that a release stored decide as they did."""

from random import Random

import pytest

from cluster.services.problems import groups as group_problems
from cluster.state.core.results import Code
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.rules import known_groups
from cluster.state.rules.commands import BindGroups, PutGroupNames, RebindGroup, ReportGroups
from cluster.state.rules.group_lists import LIST_PART_BYTES_MAX
from cluster.state.rules.known_groups import Membership, Purpose, foreign_name
from cluster.state.rules.records import (
    BOUND_GROUPS,
    BOUND_NAMES,
    GROUP_NAMES,
    SILENT_MS,
    TOO_MANY_FOREIGN,
    Action,
    BoundGroup,
    GroupReport,
    Rule,
)
from cluster.state.settings.commands import SetSettings
from cluster.state.users.commands import SetLocal, SetMembership, UnlockUser
from cluster.state.users.fields import POSSIBLY
from connectors.directory import rule_groups
from connectors.directory.reading import GroupMembers
from connectors.directory.users import Problem, Trouble
from tests.released.releases import COMMAND_VERSIONS
from tests.state.company import scoped_client
from tests.state.grouped import MEMBER, OTHER, POSSIBLE, STRANGER, Grouped, rules_about
from tests.support.long import long_except
from tests.support.state.accounts import CLIENTS, HELPDESK
from tests.support.state.fixtures import reloaded
from tests.support.state.restored import restore
from tests.support.state.site import PREFIX, needs_of
from watchword.v1 import groups_pb2

pytestmark = pytest.mark.timeout(900)
NAMESAKE, CHANGED = "a namesake got what the name grants", "the upgrade changed a decision"
FOREIGN = foreign_name(SourcedGroup("directory", "vpn"))


def with_users(version=None):
    """Lena is in the local group Kiosks. Dirk is synchronized, and the directory has reported."""
    site = Grouped(version) if version else Grouped()
    site.user("lena", group="Kiosks")
    site.synchronized("dirk")
    site.report()
    return site


def upgrade_by_restore(site):
    site.state = restore(site.state, site.now_ms).driver.state
    site.take_leases()


def test_a_bare_name_is_bound_to_the_only_group_that_has_it():
    site = with_users()
    site.apply(rules_about("kiosks"))
    assert not site.state.access_rules.rules, "the rules did not wait for the directory"
    site.report(missing=["kiosks"])
    site.members(dirk=("kiosks",))
    site.report("kiosks")
    site.apply(rules_about("kiosks"))
    site.state = reloaded(site.state)
    assert (site.decisions("lena"), site.decisions("dirk")) == (MEMBER, STRANGER), NAMESAKE
    site.ok(SetMembership("lena", "Kiosks", False))
    assert (site.state_of("kiosks"), site.decisions("dirk")) == ("EMPTY", STRANGER), NAMESAKE
    site.apply(())
    assert not site.state.count(BOUND_NAMES)


@pytest.mark.parametrize("first", ["local", "directory"])
def test_a_name_that_exists_nowhere_goes_to_the_first_group_that_gets_it(first):
    def directory():
        site.members(dirk=("later",))
        site.report("later")

    site = with_users()
    site.apply(rules_about("later"))
    site.report(missing=["later"])
    assert (site.state_of("later"), site.decisions("dirk")) == ("MISSING", STRANGER)
    steps = [lambda: site.ok(SetMembership("lena", "Later", True)), directory]
    for step in steps if first == "local" else reversed(steps):
        step()
    expected = (MEMBER, STRANGER) if first == "local" else (STRANGER, MEMBER)
    assert (site.decisions("lena"), site.decisions("dirk")) == expected, NAMESAKE


def test_a_name_that_turns_out_to_be_ambiguous_grants_nothing():
    site = with_users()
    site.apply(rules_about("kiosks"))
    site.members(dirk=("kiosks",))
    site.report("kiosks")
    assert (site.state_of("kiosks"), site.state.access_rules.rules) == ("AMBIGUOUS", ()), "the rules did not wait"
    site.apply(rules_about("kiosks"), at_once=True)
    assert (site.decisions("lena"), site.decisions("dirk")) == (POSSIBLE, POSSIBLE), NAMESAKE
    site.apply(rules_about("directory:kiosks"))
    assert (site.decisions("lena"), site.decisions("dirk")) == (STRANGER, MEMBER)


def test_a_local_group_needs_no_directory_and_a_missing_one_denies_nobody():
    site = with_users()
    site.apply(rules_about("local:kiosks"))
    assert (site.decisions("lena"), site.decisions("dirk")) == (MEMBER, STRANGER)
    site.apply(rules_about("directory:typo"))
    site.report(missing=["typo"])
    assert (site.state_of("directory:typo"), site.decisions("dirk")) == ("MISSING", STRANGER)


def test_scopes_and_protection_take_bare_names():
    site = with_users()
    site.ok(SetSettings((("protected_groups", "Admins"),)))
    site.ok(scoped_client("desk", ("Kiosks",)))
    assert site.run(UnlockUser("dirk"), client=HELPDESK).field == "protection_pending"
    site.members(dirk=("admins",))
    site.report("admins", missing=["kiosks"])
    site.ok(SetMembership("lena", "Admins", True))
    assert site.run(UnlockUser("dirk"), client=HELPDESK).field == "protected_user"
    assert site.run(UnlockUser("lena"), client=f"{PREFIX}client/desk").code is Code.OK


@pytest.mark.parametrize("upgrade", [Grouped.upgrade, upgrade_by_restore])
def test_an_inherited_name_keeps_its_groups_and_a_namesake_gets_only_its_restrictions(upgrade):
    site = with_users(8)
    site.synchronized("bea", OTHER)
    site.members(dirk=("kiosks",))
    site.report("kiosks")
    site.report(missing=["kiosks"], lease=OTHER)
    site.apply(rules_about("kiosks"))
    upgrade(site)
    site.members(OTHER, bea=("kiosks",))
    site.report("kiosks", lease=OTHER)
    for step in (site.tighten, lambda: site.apply(rules_about("kiosks"))):
        step()
        assert (site.decisions("lena"), site.decisions("dirk")) == (MEMBER, MEMBER), CHANGED
        assert site.decisions("bea") == POSSIBLE, NAMESAKE


def test_a_source_in_a_stored_rule_counts_only_after_tightening():
    site = with_users(8)
    site.ok(SetMembership("dirk", "app:vpn", True))
    site.report(missing=["local:kiosks", "app:vpn"])
    site.apply((*rules_about("local:kiosks"), Rule("Colon", ("kiosk",), ("app:vpn",), action=Action.SKIP)))
    site.upgrade()
    assert site.decisions("lena") == STRANGER, CHANGED
    site.tighten()
    assert (site.decisions("lena"), site.decisions("dirk")) == (MEMBER, "SKIP REQUIRE DENY")


def test_a_group_that_is_gone_grants_nothing_and_still_restricts_and_protects():
    site = with_users()
    site.ok(SetSettings((("protected_groups", "directory:VPN"),)))
    site.synchronized("nina")
    site.members(dirk=("vpn",))
    site.report("vpn")
    site.apply(rules_about("vpn"))
    site.bind(BoundGroup("vpn", "1", misses=1))
    assert site.decisions("dirk") == MEMBER, "one run was enough"
    site.bind(BoundGroup("vpn", "1", misses=2))
    site.ok(RebindGroup("directory", "vpn"))
    assert (site.decisions("dirk"), site.decisions("nina")) == (POSSIBLE, STRANGER), "a deleted group grants"
    assert site.membership("directory:vpn", "dirk", Purpose.CLAIM) == "NO", "a deleted group grants"
    unlocks = [site.run(UnlockUser(each), client=HELPDESK).field for each in ("dirk", "nina")]
    assert unlocks == ["protection_pending", ""]
    assert site.as_connector(BindGroups, (BoundGroup("vpn", "2"),)).events[0].kind == "group_rebound"
    assert site.decisions("dirk") == MEMBER
    site.apply(())
    site.ok(SetSettings((("protected_groups", ""),)))
    assert site.state.read(BOUND_GROUPS, b"directory"), "the members outlive their binding"
    site.report()
    assert not site.state.read(BOUND_GROUPS, b"directory")
    assert site.run(RebindGroup("directory", "vpn")).code is Code.NOT_FOUND


def test_a_group_that_was_missing_at_the_upgrade_keeps_its_members_until_tightening():
    site = with_users(8)
    site.members(dirk=("vpn",))
    site.report("vpn")
    site.apply(rules_about("vpn"))
    site.upgrade()
    site.bind(BoundGroup("vpn", misses=2))
    assert site.decisions("dirk") == MEMBER, CHANGED
    site.tighten()
    assert site.decisions("dirk") == POSSIBLE


def test_members_from_another_domain_count_after_tightening():
    site = with_users(8)
    for name in ("bea", "ben"):
        site.synchronized(name, OTHER)
    site.report("vpn")
    site.report(missing=["vpn"], lease=OTHER)
    site.apply(rules_about("vpn"))
    site.upgrade()
    site.members(OTHER, bea=(FOREIGN,))
    site.bind(BoundGroup("vpn", "1", foreign=("S-1-5-21-1-2-3-4",)))
    site.as_connector(ReportGroups, (GroupReport("vpn"), GroupReport(FOREIGN, members=1)), lease=OTHER)
    assert site.decisions("bea") == STRANGER, CHANGED
    site.tighten()
    assert (site.decisions("bea"), site.decisions("ben")) == (MEMBER, STRANGER), "a foreign member was missed"
    assert site.membership("directory:vpn", "bea", Purpose.CLAIM) == "YES"
    site.as_connector(ReportGroups, (GroupReport("vpn"), GroupReport(FOREIGN, is_known=False)), lease=OTHER)
    found = [site.decisions(each) for each in ("bea", "ben", "dirk")]
    assert found == [MEMBER, POSSIBLE, STRANGER], "a foreign member was missed"
    site.bind(BoundGroup("vpn", "1"))
    assert site.decisions("bea") == STRANGER, "a directory joined another one's group by itself"


def test_unresolved_members_from_other_domains_are_possible_members():
    def possible_members():
        found = {name: site.decisions(name) for name in ("dirk", "bea", "carl", "lena", "lokal")}
        assert MEMBER not in found.values()
        assert site.membership("directory:vpn", "bea", Purpose.CLAIM) == "NO", "sign-ins with claims are refused"
        return " ".join(name for name, decisions in found.items() if decisions == POSSIBLE)

    site, third = with_users(), "directory-c"
    site.leases[third] = site.leases[OTHER]
    site.take_leases()
    site.synchronized("bea", OTHER)
    site.synchronized("carl", third)
    site.user("lokal")
    site.ok(SetLocal("lokal", True))
    site.report(lease=OTHER)
    site.report(lease=third)
    site.report("vpn")
    site.apply(rules_about("directory:vpn"))
    site.bind(BoundGroup("vpn", "1", foreign=("S-1-5-21-1-2-3-4",)))
    assert possible_members() == "bea carl lena", "a foreign member escaped"

    for lease in (OTHER, third):  # the member's domain isn't configured
        site.as_connector(ReportGroups, (GroupReport(FOREIGN),), lease=lease)
    assert possible_members() == "lena", "a foreign member escaped, or a whole domain is kept out"
    (problem,) = group_problems.problems(site.state, site.now_ms)
    assert "restricts all users of no directory: add each domain" in problem.text

    site.as_connector(ReportGroups, (GroupReport(FOREIGN, problem="nested in a third domain"),), lease=OTHER)
    assert possible_members() == "carl lena", "a foreign member escaped"
    site.as_connector(ReportGroups, (GroupReport(FOREIGN, members=1),), lease=OTHER)
    assert possible_members() == ""

    site.as_connector(ReportGroups, (GroupReport(FOREIGN),), lease=OTHER)
    site.bind(BoundGroup("vpn", "1", foreign=(TOO_MANY_FOREIGN,)))
    assert possible_members() == "bea carl lena", "a foreign member escaped"


def test_a_connector_reports_the_members_that_nobody_can_resolve():
    def foreign(count):
        return GroupMembers([], tuple(Problem(f"S-1-5-21-1-2-3-{n}", Trouble.OTHER_DOMAIN, "") for n in range(count)))

    found = {"few": foreign(1), "many": foreign(5_000), FOREIGN: foreign(1)}
    read = rule_groups._Read(found, {name: groups_pb2.BoundGroup(name=name) for name in ("few", "many")})
    rule_groups._pass_on_foreign(read)
    assert [list(each.foreign) for each in read.bound.values()] == [["S-1-5-21-1-2-3-0"], [TOO_MANY_FOREIGN]]
    assert [bool(each.problem) for each in rule_groups._report(read.found, {})] == [False, True, True]


def test_what_a_connector_stores_has_limits_and_ends_with_its_directory():
    site, connector = with_users(), CLIENTS["connector"]
    lease = "directory", site.network.epochs["directory"]
    for command in (
        PutGroupNames(*lease, ((256, "a"),), True),
        PutGroupNames(*lease, ((0, "a" * (LIST_PART_BYTES_MAX + 1)),), True),
        BindGroups(*lease, (BoundGroup("Capital"),)),
        BindGroups(*lease, (BoundGroup("a", foreign=("x" * 1000,) * 1100),)),
    ):
        assert site.run(command, client=connector).code is Code.INVALID_ARGUMENT
    site.as_connector(PutGroupNames, ((0, "a"),), True)
    site.now_ms += SILENT_MS
    site.take_leases()
    site.report(lease=OTHER)
    assert not site.state.count(GROUP_NAMES)


NAMES = ("a", "b", "local:a", "directory:b", "app:c")
USERS = ("own", "other", "unmatched", "absent")


def at_random(version, seed):
    """Any reports, members and rules, including those that a connector leaves behind only if it fails."""
    random, site = Random(seed), Grouped(version)

    def some(among=NAMES):
        return tuple(random.sample(among, random.randrange(3)))

    if random.random() < 0.5:
        site.activate(needs=needs_of(directory=[]))
    site.synchronized("own")
    site.synchronized("other", OTHER)
    site.user("unmatched", group="; ".join(some()))
    stored = NAMES + tuple(POSSIBLY + each for each in NAMES) * (version > 7)
    for lease in random.sample(["directory", OTHER], random.randrange(3)):
        site.members(lease, **{each: some(stored) for each in USERS})
        reports = (GroupReport(each, random.random() < 0.8, random.random() < 0.6) for each in random.sample(NAMES, 4))
        site.as_connector(ReportGroups, tuple(reports), lease=lease)
        site.now_ms += random.choice([0, 0, 1, SILENT_MS])
        site.take_leases()
    places = [("kiosk",), ("payroll",), ("vpn",), ()]
    rules = [Rule(f"{n}", random.choice(places), some(), action=random.choice([*Action])) for n in range(5)]
    site.apply(rules, at_once=random.random() < 0.8)
    return site


def is_reported(site, name):
    """A group whose members were stored, but which was not reported before the upgrade, counts as a later one."""
    reports = known_groups.current_view(site.state, site.now_ms).reports
    stored = known_groups.account_of(site.state, name.encode()).stored
    found = (reports.get(SourcedGroup(lease, each)) for lease, names in stored for each in names if each in NAMES)
    return all(each and (each.exists or not each.is_known) for each in found)


@pytest.mark.parametrize("seeds", long_except([12, 300], 12))
def test_rules_of_release_0_4_decide_alike_before_and_after_the_upgrade(seeds):
    for seed in range(seeds):
        site = at_random(COMMAND_VERSIONS["0.4.0"], seed)
        before = {each: site.decisions(each) for each in USERS if is_reported(site, each)}
        site.upgrade()
        assert {each: site.decisions(each) for each in before} == before, f"{CHANGED}, with seed {seed}"


@pytest.mark.parametrize("seeds", long_except([15, 300], 15))
def test_the_rules_of_a_user_are_those_that_the_membership_of_each_group_gives(seeds):
    for seed in range(seeds):
        site = at_random(9, seed)
        site.ok(SetLocal("unmatched", seed % 3 == 0))
        site.bind(BoundGroup("a", "1", misses=seed % 3), BoundGroup("b", "2", foreign=("x",)))
        site.members(OTHER, other=(foreign_name(SourcedGroup("directory", "b")), "a")[: seed % 3])
        index, known = site.state.access_rules, known_groups.current_view(site.state, site.now_ms)
        for account in (known_groups.account_of(site.state, each.encode()) for each in USERS):
            best = [
                max(
                    (known.membership(known.parse_rule_group(each), account) for each in rule.groups),
                    default=Membership.YES,
                )
                for rule in index.rules
            ]
            expected = [sum((each is it) << n for n, each in enumerate(best)) for it in (Membership(2), Membership(1))]
            assert [*known.rules_of(index, account)] == expected, f"seed {seed}"
