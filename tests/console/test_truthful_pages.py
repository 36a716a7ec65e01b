"""The pages of users and applications agree with what really happens at a node."""

import secrets

import pytest

from tests.console.trail import trail
from tests.support.console.desk import desk, text_of
from tests.support.rules.examples import BY_PHONE, rule
from watchword import errors

__all__ = ["desk", "trail"]
pytestmark = pytest.mark.usefixtures("trail")


async def test_the_users_page_has_a_refusal_by_a_rate_limit(desk):
    await desk.cluster.open_phones()
    await desk.cluster.add("bert", **BY_PHONE)
    for _ in range(4):
        desk.cluster.node.now_ms += 1000
        await desk.cluster.role("portal").begin("bert", secrets.token_bytes(16), shows_number=True)
    own, listed = [text_of(await desk.get(f"/{each}?user=bert")) for each in ("person", "sign-ins")]
    assert own.count("failed rate limit reached") == listed.count("failed rate limit reached") == 1, "the lists differ"
    assert ("a rate limit was reached" in own, "No sign-in attempts" in own) == (True, False)


async def test_a_useless_bypass_is_called_so_before_it_is_issued(desk):
    org = desk.cluster
    await org.add("max", token=False)
    assert "Create code" in text_of(await desk.get("/person/bypass?user=max")), "it needs no other method"
    for methods, works in (('["code", "bypass"]', True), ('["code"]', False)):
        await org.apply(rule(f"methods = {methods}"))
        page = text_of(await desk.get("/person/bypass?user=anna"))
        assert not (await org.operator.get_user("anna")).user.bypass_until_ms
        code = (await org.operator.issue_bypass("anna", "ticket 1")).passcode
        assert (await org.verify("anna", "campus", code) == "ACCEPTED") is works
        assert ("won’t work in any application" not in page) is works
    await org.apply(rule('applications = ["wiki"]', 'methods = ["code"]'))
    assert "It won’t work in: wiki." in text_of(await desk.get("/person/bypass?user=anna"))


async def test_disabling_asks_first_and_then_says_who_did_it(desk):
    assert "/console/person/disable?user=anna" in (await desk.get("/person?user=anna")).text
    page = await desk.send(await desk.get("/person/disable?user=anna"), "/person/disable")
    assert "Disabled. By olga" in text_of(page)


async def test_a_user_who_never_had_a_number_is_not_said_to_lack_one(desk):
    await desk.operator.set_group_methods("sales", ["PHONE_CALL", "TEXT_MESSAGE"])
    await desk.cluster.add("bert", mail="bert@example.org", group="sales")
    page = text_of(await desk.send(await desk.get("/person/lost?user=bert"), "/person/lost"))
    assert not await desk.operator.list_tokens("bert")
    assert "No phone number" not in page


async def test_an_application_shows_only_its_own_sign_ins(desk):
    org = desk.cluster
    await org.frontend.verify("anna", org.code("anna"), application="other")
    assert "Last sign-in None" in text_of(await desk.get("/application?name=campus"))
    for code in (org.code("anna"), "000000", "000001"):
        await org.frontend.verify("anna", code, application="Campus")
    page = await desk.get("/application?name=campus")
    assert "Successful 1 24 hours Failed 2" in text_of(page)
    assert ("Anna" in page.text, 'href="/console/sign-ins?application=campus"' in page.text) == (True, True)


async def test_only_an_operator_requests_a_backup_and_only_once_in_five_minutes(desk):
    with pytest.raises(errors.NotAllowed):
        await desk.cluster.role("helpdesk").request_backup()
    for passed_ms, is_refused in ((0, False), (290_000, True), (10_000, False)):
        desk.cluster.node.now_ms += passed_ms
        page = await desk.post("/backups", back="/console/backups")
        assert ("already requested" in page.text) is is_refused, "the pause between requests is wrong"
    assert text_of(await desk.get("/audit")).count("Backup requested olga") == 2
