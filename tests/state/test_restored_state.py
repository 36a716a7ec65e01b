"""The state of a restored cluster: members, leases, tokens, codes, time, and the report for the operator."""

import pytest

from cluster.state.clients.commands import AcquireLease, RenewLease
from cluster.state.clients.reads import get_lease
from cluster.state.core.commands import VERSION
from cluster.state.core.digest import begin_incarnation
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Decision, Reason
from cluster.state.invariants import find_violations
from cluster.state.members import reads as member_reads
from cluster.state.members.commands import Invite, ReportMember, RotateKeys, TransferLeadership
from cluster.state.members.joining import INVITE_GENERATED_BYTES
from cluster.state.members.key_rotation import rotation
from cluster.state.members.records import FORMER_MEMBERS, INVITATIONS, MEMBER_REPORTS, TRANSFERS
from cluster.state.restored_state import ClockIsEarlier, Options, reincarnate
from cluster.state.sign_in.commands import Verify
from cluster.state.sign_in.records import BYPASSES, MAIN_FAILURES, RECOVERY_CODES
from cluster.state.tokens.commands import EnableToken, ResyncToken
from cluster.state.tokens.records import TOKENS, TokenStatus
from tests.support.state.fixtures import (
    CLUSTER_ID,
    FRONTEND,
    OPERATOR,
    START_MS,
    Driver,
    hotp,
    new_state,
    reloaded,
    settings_with,
)
from tests.support.state.restored import INCARNATION_ID, MEMBER, MEMBER_ID, restore, successor
from tests.support.state.user_details import Desk

OLD_MEMBER = "0a" * 16
NODE = f"watchword://{CLUSTER_ID}/node/{OLD_MEMBER}"
DAY_MS = 24 * 3600 * 1000


@pytest.fixture
def driver() -> Driver:
    driver = Driver(new_state(settings_with(lockout_failures=50)))
    driver.add_user("anna")
    return driver


def test_the_restored_state_is_another_incarnation_at_the_same_index(driver: Driver) -> None:
    before = list(driver.state.records())
    at, identity = driver.state.position, driver.state.identity
    state, _ = reincarnate(driver.state, successor(driver.now_ms + 5), Options())
    assert list(driver.state.records()) == before, "the source stays as it is"
    assert (state.position.index, state.position.term, state.position.stamp_ms) == (at.index, at.term, START_MS + 5)
    assert state.running_digest == begin_incarnation(at.running_digest, 2, INCARNATION_ID) != at.running_digest
    assert state.identity.cluster_id == identity.cluster_id
    assert (state.identity.incarnation_counter, state.identity.incarnation_id) == (2, INCARNATION_ID)
    assert state.identity.command_version == VERSION
    assert state.roles_of(OPERATOR) == {Role.OPERATOR}


def test_the_new_node_is_the_only_member_and_earlier_ones_are_removed(driver: Driver) -> None:
    driver.run(Invite(3_600_000), generated=bytes(range(INVITE_GENERATED_BYTES)))
    driver.run(TransferLeadership(""), generated=OLD_MEMBER.encode())
    driver.run(ReportMember(VERSION, "1.0"), client=NODE)
    assert driver.state.count(MEMBER_REPORTS)
    restored = restore(driver.state, driver.now_ms)
    state = restored.driver.state
    assert member_reads.members(state) == {MEMBER_ID: MEMBER}
    assert member_reads.configuration(state) == ((MEMBER_ID,), ())
    assert member_reads.was_removed(state, OLD_MEMBER)
    assert not state.count(INVITATIONS)
    assert not state.count(TRANSFERS)
    assert not state.count(MEMBER_REPORTS)
    assert not list(find_violations(state))
    assert (restored.closed.former_members, restored.closed.invitations) == (["node-1"], 1)
    again = restore(state, driver.now_ms)
    assert {key.decode() for key in again.driver.state.keys(FORMER_MEMBERS)} == {OLD_MEMBER, MEMBER_ID}


def test_leases_end_and_no_epoch_comes_twice(driver: Driver) -> None:
    driver.run(AcquireLease("directory", 60_000))
    restored = restore(driver.state, driver.now_ms)
    assert restored.closed.leases == ["directory"]
    lease = get_lease(restored.driver.state, "directory", driver.now_ms)
    assert lease is not None
    assert not lease.held
    lost_epochs = range(1, 1000)
    for name in ("directory", "made since the backup"):
        acquired = restored.driver.run(AcquireLease(name.replace(" ", "-"), 60_000))
        assert acquired.code is Code.OK
        assert int(acquired.token_id) not in lost_epochs
    assert restored.driver.run(RenewLease("directory", 2, 60_000)).field == "lease_lost"
    twice = restore(restored.driver.state, driver.now_ms).driver.run(
        AcquireLease("directory", 60_000), request_id="another"
    )
    assert int(twice.token_id) > 2**33


def test_no_rotation_of_keys_is_under_way(driver: Driver) -> None:
    driver.run(ReportMember(VERSION, "1.0", ("aa" * 8, "bb" * 8)), client=NODE)
    assert driver.run(RotateKeys("bb" * 8), generated=b"aa" * 8).code is Code.OK
    state, _ = reincarnate(driver.state, successor(driver.now_ms), Options())
    assert rotation(state).number == 0


def test_a_counter_jumps_and_what_is_before_it_is_too_old_also_for_resynchronization(driver: Driver) -> None:
    token_id = driver.add_hotp("anna", counter=7)
    restored = restore(driver.state, driver.now_ms)
    assert restored.closed.jumped == [("anna", token_id)]
    for counter in range(7, 27):
        assert restored.driver.verify("anna", hotp(counter)).decision is Decision.REJECT
    found = restored.driver.run(ResyncToken(token_id, hotp(20), hotp(21)))
    assert found.code is Code.FAILED_PRECONDITION
    assert restored.driver.verify("anna", hotp(27)).decision is Decision.ACCEPT
    assert restored.driver.run(ResyncToken(token_id, hotp(50), hotp(51))).code is Code.OK
    further = restore(driver.state, driver.now_ms, Options(counter_jump=100)).driver
    assert further.verify("anna", hotp(106)).decision is Decision.REJECT
    assert further.verify("anna", hotp(107)).decision is Decision.ACCEPT


def test_counters_jump_once_for_each_incarnation_since_the_source(driver: Driver) -> None:
    driver.add_hotp("anna", counter=7)
    second = restore(driver.state, driver.now_ms).driver
    used = hotp(27)
    assert second.verify("anna", used).decision is Decision.ACCEPT
    third = restore(driver.state, driver.now_ms, lives=2)
    assert third.closed.counter_jump == 40
    assert third.driver.verify("anna", used).decision is Decision.REJECT
    assert third.driver.verify("anna", hotp(47)).decision is Decision.ACCEPT


def test_no_step_that_could_have_been_used_is_accepted(driver: Driver) -> None:
    driver.add_totp("anna")
    restored = restore(driver.state, driver.now_ms)
    again = restored.driver
    for offset in (-1, 0, 1, 2):
        assert again.verify("anna", again.totp(offset)).decision is Decision.REJECT
    # When the clock has passed these steps, the token's codes work again.
    again.now_ms = restored.closed.totp_from_ms
    assert again.verify("anna", again.totp()).decision is Decision.ACCEPT
    assert restored.closed.totp_from_ms - driver.now_ms <= 3 * 30_000


@pytest.mark.parametrize(("before", "after"), [(1, 0), (1, 1), (-1, -1), (-1, 0)])
def test_the_named_time_holds_for_a_token_that_has_drifted_or_was_set_right(
    driver: Driver, before: int, after: int
) -> None:
    driver.add_totp("anna")
    assert driver.verify("anna", driver.totp(before)).decision is Decision.ACCEPT
    restored = restore(driver.state, driver.now_ms)
    again = restored.driver
    again.now_ms = restored.closed.totp_from_ms
    assert again.verify("anna", again.totp(after)).decision is Decision.ACCEPT


def test_a_later_last_stamp_counts_and_not_a_clock_a_little_behind(driver: Driver) -> None:
    driver.add_totp("anna")
    state, _ = reincarnate(driver.state, successor(driver.now_ms - 2_000), Options())
    assert state.position.stamp_ms == driver.now_ms


def test_recovery_codes_and_bypasses_are_listed_and_closed() -> None:
    desk = Desk(Driver(new_state()))
    desk.driver.add_user("anna")
    desk.driver.add_totp("anna")
    codes = desk.recovery_codes("anna")
    bypass = desk.bypass("anna", 300)
    assert isinstance(bypass, str)
    now_ms = desk.driver.now_ms
    closed = restore(desk.driver.state, now_ms)
    assert (closed.closed.recovery_codes, closed.closed.bypasses) == ([("anna", 10)], [("anna", now_ms + 300_000)])
    for code in (*codes[:2], bypass):
        assert closed.driver.verify("anna", code).decision is Decision.REJECT
    assert not closed.driver.state.count(RECOVERY_CODES)
    assert not closed.driver.state.count(BYPASSES)
    kept = restore(desk.driver.state, now_ms, Options(keep_one_time_codes=True))
    assert (kept.closed.recovery_codes, kept.closed.bypasses) == ([("anna", 10)], [("anna", now_ms + 300_000)])
    for code in (codes[0], bypass):
        assert kept.driver.verify("anna", code).decision is Decision.ACCEPT


def test_right_codes_after_a_restore_are_refused_and_lock_nobody_out(driver: Driver) -> None:
    driver.add_user("dora")
    timed = driver.add_totp("dora")
    driver.add_user("emil")
    driver.add_hotp("emil")
    desk = Desk(driver)
    recovery, bypass = desk.recovery_codes("dora"), str(desk.bypass("dora"))
    again = restore(driver.state, driver.now_ms).driver
    for _ in range(6):
        result = again.verify("dora", again.totp())
        assert (result.reason, result.token_id) == (Reason.RESTORED, timed)
        again.pass_time(10)
    assert {again.verify("dora", code).reason for code in (*recovery, bypass.lower())} == {Reason.RESTORED}
    assert {again.verify("emil", hotp(counter)).reason for counter in range(20)} == {Reason.RESTORED}
    assert again.state.read(MAIN_FAILURES, b"dora") is None
    assert again.state.read(MAIN_FAILURES, b"emil") is None
    assert again.verify("emil", hotp(20)).decision is Decision.ACCEPT
    assert again.verify("emil", hotp(19)).reason is Reason.REPLAYED, "the token has been used since"
    again.pass_time(30)
    assert again.verify("dora", again.totp()).decision is Decision.ACCEPT


def test_a_bypass_that_was_over_is_not_listed() -> None:
    desk = Desk(Driver(new_state()))
    desk.driver.add_user("anna")
    desk.bypass("anna", 10)
    desk.driver.pass_time(11)
    desk.driver.entry()
    assert not restore(desk.driver.state, desk.driver.now_ms).closed.bypasses


def test_lockouts_and_the_memory_of_requests_stay(driver: Driver) -> None:
    driver.state = reloaded(new_state(settings_with(lockout_failures=2)))
    driver.add_user("anna")
    driver.add_hotp("anna")
    first = driver.verify("anna", "000000", request_id="the same")
    driver.verify("anna", "000001")
    again = restore(driver.state, driver.now_ms).driver
    assert again.verify("anna", "000000", request_id="the same").reason is first.reason
    assert again.run(Verify("anna", "000001", "", "vpn", "192.0.2.7"), client=FRONTEND).reason is Reason.LOCKED


def test_an_earlier_clock_is_refused(driver: Driver) -> None:
    with pytest.raises(ClockIsEarlier) as refused:
        reincarnate(driver.state, successor(driver.now_ms - 2_001), Options())
    assert refused.value.behind_ms == 2_001


def test_an_accepted_earlier_clock_begins_time_again_and_shuts_what_was_used_after_it(driver: Driver) -> None:
    driver.add_user("bert")
    driver.add_user("carl")
    unused = driver.add_totp("bert", b"another secret of 20")
    driver.now_ms += DAY_MS
    used = driver.add_totp("anna")
    code = driver.totp()
    assert driver.verify("anna", code).decision is Decision.ACCEPT
    driver.add_hotp("carl")
    driver.state.configure(driver.state.position.index + 1, 1, driver.now_ms, (OLD_MEMBER,), ())
    earlier_ms = driver.now_ms - DAY_MS // 2
    restored = restore(driver.state, earlier_ms, Options(accept_earlier_clock=True))
    again = restored.driver
    assert restored.closed.shut == [("anna", used)]
    assert again.state.position.stamp_ms == earlier_ms
    # Only a new enrolment helps: neither an operator nor time makes this token work again.
    token = again.state.read(TOKENS, used.encode())
    assert token is not None
    assert token.status is TokenStatus.DISABLED
    assert again.run(EnableToken(used)).code is Code.OK
    assert again.verify("anna", again.totp()).decision is Decision.REJECT
    again.now_ms = driver.now_ms
    assert again.verify("anna", code).decision is Decision.REJECT
    again.now_ms += DAY_MS
    assert again.verify("anna", again.totp()).decision is Decision.REJECT
    assert again.run(ResyncToken(used, again.totp(5), again.totp(6))).code is Code.FAILED_PRECONDITION
    assert again.verify("bert", again.totp(0, b"another secret of 20"), token_id=unused).decision is Decision.ACCEPT


def test_an_accepted_earlier_clock_keeps_what_is_left_of_a_lock_and_the_memory_of_requests_whole() -> None:
    driver = Driver(new_state(settings_with(lockout_failures=1, lockout_duration_ms=60_000)))
    driver.add_user("anna")
    driver.add_hotp("anna")
    driver.now_ms += DAY_MS
    driver.verify("anna", "000000", request_id="wrong")
    driver.pass_time(20)
    driver.run(AcquireLease("x", 5_000), request_id="lease")
    restored = restore(driver.state, driver.now_ms - DAY_MS, Options(accept_earlier_clock=True))
    again = restored.driver
    assert again.run(AcquireLease("x", 5_000), request_id="lease").code is Code.OK
    again.pass_time(39)
    assert again.verify("anna", hotp(20)).reason is Reason.LOCKED
    snapshot = again.state.snapshot()
    frozen = list(snapshot.records())
    again.pass_time(1)
    assert again.verify("anna", hotp(20)).decision is Decision.ACCEPT
    assert list(snapshot.records()) == frozen, "nothing is written into what a snapshot shares"
    reloaded(again.state)
