"""All pages share one allowance of password tries for each directory account."""

from functools import partial
from random import Random
from uuid import uuid4

import pytest

from tests.support.first_factor.wiki import CAFE, HOME, LET_IN
from tests.support.rules.directory import Connector
from tests.support.rules.examples import WEEK, rule
from tests.support.rules.organization import DAY_MS, PHONE
from watchword.access import AccessContext
from watchword.browser_calls import SignInDescription
from watchword.v1.people_pb2 import METHOD_PHONE_CALL, LockoutPolicy
from watchword.v1.self_service_pb2 import Link
from watchword.v1.settings_pb2 import Settings

HOUR_MS = DAY_MS // 24


@pytest.fixture(autouse=True)
async def anna(org):
    connector = await Connector.of(org)
    await connector.put("anna", "1")
    await org.add_passkey(await org.session_by_link("anna"))
    await org.add("anna")
    await org.operator.set_settings(Settings(directory_lockout_threshold=5, failure_budget_hour=0))
    await org.frontend.verify("anna", org.code("anna"), address=HOME)
    return connector


async def reserve(org, address, passkey=""):
    request_id = uuid4().hex
    answer = await org.frontend.reserve_password_try(
        "anna", "1", request_id=request_id, user_address=address, passkey_user_id=passkey
    )
    return request_id if answer.allowed else ""


async def tries(org, address, passkey=""):
    return sum([bool(await reserve(org, address, passkey)) for _ in range(6)])


@pytest.mark.parametrize(("threshold", "parts"), [(3, [1, 1, 0]), (5, [2, 1, 1]), (10, [4, 4, 1])])
async def test_each_source_keeps_its_part(org, threshold, parts):
    await org.operator.set_settings(Settings(directory_lockout_threshold=threshold))
    assert await tries(org, CAFE, "another user") == 0, LET_IN
    assert [await tries(org, CAFE), await tries(org, HOME), await tries(org, CAFE, "anna")] == parts, LET_IN
    await org.operator.unlock_user("anna")
    assert [await tries(org, CAFE), await tries(org, HOME)] == parts[:2], "Unlock clears all tries"
    org.node.now_ms += HOUR_MS
    assert await tries(org, "") == parts[0]


@pytest.mark.parametrize(("accepted", "left"), [(True, 2), (False, 1)])
async def test_only_an_accepted_password_ends_the_users_earlier_mistakes(org, accepted, left):
    await reserve(org, CAFE)
    await reserve(org, HOME)
    await org.frontend.release_password_try("anna", await reserve(org, HOME), accepted=accepted)
    assert await tries(org, HOME) == left, LET_IN


@pytest.mark.parametrize(
    ("before", "now", "is_familiar"),
    [
        ("2001:db8:0:1::7", "2001:db8:0:1:a:b:c:d", True),
        ("2001:db8:0:1::7", "2001:db8:0:2::7", False),
        ("::ffff:192.0.2.1", "::ffff:192.0.2.2", False),
        ("64:ff9b::192.0.2.1", "64:ff9b::192.0.2.2", False),
    ],
)
async def test_an_ipv6_address_is_familiar_with_its_network(org, before, now, is_familiar):
    await org.frontend.verify("anna", org.code("anna"), address=before)
    await tries(org, CAFE)
    assert bool(await reserve(org, now)) == is_familiar


async def test_no_sequence_of_tries_reaches_the_threshold(org):
    random, failures, failed_ms, most = Random(1), 0, 0, 0  # as Active Directory counts
    for _ in range(150):
        org.node.now_ms += random.choice([1, HOUR_MS // 4, HOUR_MS // 2])
        if not (reserved := await reserve(org, *random.choice([(CAFE,), (HOME,), (CAFE, "anna")]))):
            continue
        outcome = random.choice(["right", "expired", *["wrong"] * 4])
        if outcome == "wrong":
            failures, failed_ms = 1 + failures * (org.node.now_ms < failed_ms + HOUR_MS), org.node.now_ms
        else:
            await org.frontend.release_password_try("anna", reserved, accepted=outcome == "right")
            failures *= outcome == "expired"
        most = max(most, failures)
    assert most == 4, LET_IN


@pytest.mark.parametrize(("name", "directory_id"), [("anna", ""), ("anna@corp.example", ""), ("alias", "1")])
async def test_the_portal_shares_the_allowance_under_any_name(org, name, directory_id):
    async def allowed(**who):
        return (await org.role("portal").begin_password(directory_id=directory_id, **who)).allowed

    await org.open_phones()
    await org.add(name, token=name != "anna", phone=PHONE, method=METHOD_PHONE_CALL)
    assert await allowed(user_id=name, user_address=CAFE)
    assert await tries(org, CAFE) == 1, LET_IN
    assert not await allowed(user_id=name, user_address=CAFE), LET_IN
    assert await allowed(session=(await org.role("portal").open_session(name, passcode=org.code(name))).session)
    assert await tries(org, HOME) == 0


@pytest.mark.parametrize("how", ["skip", "remembered"])
async def test_a_sign_in_without_a_second_factor_makes_its_address_familiar(org, how):
    await org.apply(rule('action = "skip"') if how == "skip" else WEEK)
    await tries(org, CAFE)
    await org.assess("anna", "wiki", CAFE)
    if how == "remembered":
        assert not await reserve(org, CAFE), LET_IN
        at_home, away = (SignInDescription("anna", AccessContext("wiki", each, True), "wiki") for each in (HOME, CAFE))
        await org.frontend.verify("anna", org.code("anna"), application="wiki", access=at_home.access)
        assert await org.frontend.remember_browser(at_home, bytes(32), "CODE")
        assert await org.frontend.use_browser(away, bytes(32), ["CODE"])
    assert await reserve(org, CAFE), "the owner was kept out"


async def test_the_address_of_an_enrollment_is_familiar(org, anna):
    await anna.put("ben", "2")
    link = Link(secret=(await org.operator.show_link("ben")).secret, browser=bytes(16))
    await org.role("portal").open_session(link=link, access=AccessContext("portal", HOME))
    assert [await tries_of_ben(org, each) for each in (CAFE, HOME)] == [2, 2]


async def tries_of_ben(org, address):
    ask = org.frontend.reserve_password_try
    return sum([(await ask("ben", "2", request_id=uuid4().hex, user_address=address)).allowed for _ in range(6)])


async def follow(org, connector, *policies):
    await org.operator.set_settings(Settings(follow_directory_lockout=True))
    for each in policies:
        await org.role("connector").report_lockout_policy(connector.lease, each)


@pytest.mark.parametrize(
    ("policy", "parts", "minutes"),
    [
        (LockoutPolicy(threshold=8, window_ms=HOUR_MS // 2), [3, 3, 1], 31),
        (LockoutPolicy(threshold=1, window_ms=2 * HOUR_MS), [1, 0, 0], 121),
        (LockoutPolicy(), [5, 4, 1], 15),
        (LockoutPolicy(exceptions=["1"]), [2, 1, 1], 60),
        (None, [2, 1, 1], 60),
    ],
)
async def test_the_allowance_follows_the_domains_latest_policy(org, anna, policy, parts, minutes):
    await follow(org, anna, LockoutPolicy(threshold=50), policy)
    assert [await tries(org, CAFE), await tries(org, HOME), await tries(org, CAFE, "anna")] == parts, LET_IN
    org.node.now_ms += minutes * 60_000 - 1
    assert not await reserve(org, CAFE), LET_IN
    org.node.now_ms += 1
    assert await reserve(org, CAFE)


async def test_the_settings_apply_to_later_users_and_once_a_threshold_is_set(org, anna):
    await follow(org, anna, LockoutPolicy())
    org.node.now_ms += 1
    await anna.put("ben", "2")
    assert await tries_of_ben(org, CAFE) == 2, LET_IN
    await org.operator.set_settings(Settings(directory_lockout_threshold=3))
    assert await tries(org, CAFE) == 1, LET_IN


async def at_logon(org, times):
    """The request IDs of the tries that Windows logon gets."""
    ids = [uuid4().hex for _ in range(times)]
    reserving = partial(org.frontend.reserve_password_try, "anna", "1", familiar=True, logon=True)
    return [each for each in ids if (await reserving(request_id=each)).allowed]


@pytest.mark.parametrize(("threshold", "allowed"), [(None, 10), (0, 10), (5, 14)])
async def test_windows_logon_has_its_own_count_and_a_limit_only_without_a_known_lockout(org, anna, threshold, allowed):
    policy = None if threshold is None else LockoutPolicy(threshold=threshold, window_ms=HOUR_MS)
    await org.role("connector").report_lockout_policy(anna.lease, policy)
    assert [await tries(org, CAFE), await tries(org, HOME), await tries(org, CAFE, "anna")] == [2, 1, 1]
    assert len(await at_logon(org, 14)) == allowed, "Windows logon has the wrong number of tries"
    details = [each.detail for each in (await org.operator.explain_person("anna")).hindrances]
    assert ("logon" in details) == (allowed == 10)
    await org.operator.unlock_user("anna")
    assert len(await at_logon(org, 14)) == allowed
    assert await tries(org, HOME) == 3, "Windows logon has used the tries of the pages"
    org.node.now_ms += HOUR_MS // 4
    assert len(await at_logon(org, 14)) == allowed


async def test_a_correct_password_at_windows_logon_ends_the_users_mistakes_but_not_those_of_strangers(org):
    assert [await tries(org, CAFE), await tries(org, HOME)] == [2, 1]
    org.node.now_ms += 1
    await org.frontend.release_password_try("anna", (await at_logon(org, 10))[-1], accepted=True)
    assert [len(await at_logon(org, 11)), await tries(org, CAFE), await tries(org, HOME)] == [10, 0, 1]
