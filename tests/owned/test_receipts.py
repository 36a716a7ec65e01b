"""A stolen password alone adds no device: a further app and recovery codes need the receipt of an accepted code."""

import pyotp
import pytest

from cluster.state.owned.records import CONFIRMATION_MS, RECEIPT_MS
from tests.support.owned import restore
from tests.support.services.site import reason
from watchword import TOKEN_TYPE_TOTP


async def refuses(shop, name, receipt):
    calls = (shop.begin_app(name, receipt), shop.client.issue_recovery_codes(name, receipt=receipt))
    return [await reason(each) for each in calls] == ["RECEIPT_NEEDED"] * 2


async def test_only_the_users_latest_receipt_works(org, shop, blog):
    alice = await shop.sign_up("alice")
    foreign = [(await shop.sign_up("bob")).receipt, (await blog.sign_up("alice")).receipt]
    latest = await shop.sign_in(alice)
    rejected = await shop.client.verify("alice", "00000000", request_id="rejected")
    assert rejected.receipt == ""
    for receipt in ("", "rejected", alice.receipt, *foreign):
        assert await refuses(shop, "alice", receipt), "a wrong receipt was taken"
    org.node.now_ms += RECEIPT_MS - 1
    await shop.begin_app("alice", latest)
    org.node.now_ms += 1
    assert await refuses(shop, "alice", latest), "an old receipt was taken"


@pytest.mark.parametrize("event", ["lost", "lost by staff", "deleted", "disabled", "blocked", "restored", "undeleted"])
async def test_a_revocation_or_a_restore_ends_the_receipt(org, shop, event):
    alice = await shop.sign_up("alice")
    match event:
        case "lost":
            await shop.client.report_lost("alice")
        case "lost by staff":
            await org.role("helpdesk").report_lost("APP:shop:alice")
        case "deleted":
            await shop.client.delete_token(alice.token_id)
        case "disabled":
            await org.operator.disable_user("APP:shop:alice")
            await org.operator.enable_user("APP:shop:alice")
        case "blocked":
            await org.operator.block_user("APP:shop:alice", reason="fraud")
            await org.operator.unblock_user("APP:shop:alice")
        case "restored":
            restore(org)
        case "undeleted":
            await org.operator.delete_user("APP:shop:alice")
            await org.operator.restore_user("APP:shop:alice")
    assert await refuses(shop, "alice", alice.receipt)
    assert await refuses(shop, "alice", ""), "the user counts as new"


async def test_an_abandoned_enrollment_is_repeated(org, shop):
    await shop.client.add_user("alice")
    assert await reason(shop.client.issue_recovery_codes("alice")) == "RECEIPT_NEEDED"
    first, *_, last = [await shop.begin_app("alice") for _ in range(org.node.state.settings.tokens_per_user_max + 1)]
    assert await reason(shop.client.confirm_token(first.token_id, shop.code(first))) == "NO_SUCH_TOKEN"
    assert not await shop.sign_in(last), "it works before its confirmation"
    org.node.now_ms += CONFIRMATION_MS
    assert await reason(shop.client.confirm_token(last.token_id, shop.code(last))) == "ENROLLMENT_EXPIRED"
    again = await shop.begin_app("alice")
    assert await reason(shop.client.confirm_token(again.token_id, "00000000")) == "CODE_NOT_ACCEPTED"
    assert await shop.client.confirm_token(again.token_id, shop.code(again))
    assert await shop.sign_in(again)


async def test_a_disabled_user_enrolls_nothing(org, shop):
    await shop.client.add_user("alice")
    await org.operator.disable_user("APP:shop:alice")
    added = await org.operator.add_token("APP:shop:alice", TOKEN_TYPE_TOTP, pending=True)
    code = pyotp.parse_uri(added.uri).at(org.node.now_ms // 1000)
    assert await reason(shop.client.confirm_token(added.token_id, code)) == "USER_BARRED"
    assert await reason(shop.begin_app("alice")) == "USER_BARRED"


async def test_the_helpdesks_bypass_gives_a_receipt(org, shop):
    alice = await shop.sign_up("alice")
    await shop.client.report_lost("alice")
    assert not await shop.sign_in(alice)
    assert not (await shop.client.verify("alice", alice.recovery_codes[0])).accepted
    bypass = await org.role("helpdesk").issue_bypass("APP:shop:alice", "called us")
    new = await shop.begin_app("alice", (await shop.client.verify("alice", bypass.passcode)).receipt)
    await shop.client.confirm_token(new.token_id, shop.code(new))
    assert await shop.sign_in(new)


@pytest.mark.parametrize("event", ["lost", "deleted", "token disabled", "disabled", "blocked"])
async def test_a_revocation_by_staff_ends_the_app_that_a_thief_has_begun(org, shop, event):
    alice = await shop.sign_up("alice")
    thiefs = await shop.begin_app("alice", await shop.sign_in(alice))
    match event:
        case "lost":
            await org.operator.report_lost("APP:shop:alice")
        case "deleted":
            await org.operator.delete_token(alice.token_id)
        case "token disabled":
            await org.operator.disable_token(alice.token_id)
        case "disabled":
            await org.operator.disable_user("APP:shop:alice")
            await org.operator.enable_user("APP:shop:alice")
        case "blocked":
            await org.operator.block_user("APP:shop:alice", reason="fraud")
            await org.operator.unblock_user("APP:shop:alice")
    assert await reason(shop.client.confirm_token(thiefs.token_id, shop.code(thiefs))) == "NO_SUCH_TOKEN"


async def test_a_program_may_delete_the_old_app_before_the_new_one_is_confirmed(shop):
    alice = await shop.sign_up("alice")
    new = await shop.begin_app("alice", alice.receipt)
    await shop.client.delete_token(alice.token_id)
    assert await shop.client.confirm_token(new.token_id, shop.code(new))


@pytest.mark.parametrize("method", ["token", "bypass"])
async def test_an_app_without_a_receipt_is_only_ever_the_first_method(org, shop, method):
    await shop.client.add_user("alice")
    thiefs = await shop.begin_app("alice")
    if method == "token":
        await org.operator.add_token("APP:shop:alice", TOKEN_TYPE_TOTP)
    else:
        await org.operator.issue_bypass("APP:shop:alice", "called us")
    assert await reason(shop.client.confirm_token(thiefs.token_id, shop.code(thiefs))) == "ENROLLMENT_EXPIRED"
