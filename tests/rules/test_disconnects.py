"""Who is disconnected and who isn't, and what the cluster does with the answers."""

import asyncio
import json
from contextlib import closing

import pytest

from cluster.services.disconnects import receipts
from cluster.state.disconnects import departures, queue
from cluster.state.disconnects.records import DISCONNECTS, HOLDS, NAMES_MAX, PLACES_MAX, SIGNED_IN
from cluster.state.members.records import Trial
from cluster.state.restored_state import Options
from cluster.state.users.fields import POSSIBLY
from tests.rules.gateways import (
    APPLICATIONS,
    GATEWAY,
    KICKED,
    STAYED,
    Gateways,
    directory,
    gateways,
    set_group,
    synchronize,
)
from tests.support.directory import examples, hidden, openldap
from tests.support.directory.examples import GROUPS, PEOPLE
from tests.support.directory.servers import ldif
from tests.support.rules.examples import BY_PHONE
from tests.support.rules.organization import DAY_MS, problems
from tests.support.rules.permitting import permit
from tests.support.rules.reviews import changes_in
from tests.support.state.restored import restore
from watchword import errors
from watchword.access import AccessContext
from watchword.rule_calls import ProposedChange
from watchword.v1 import disconnects_pb2 as messages
from watchword.v1 import people_pb2 as people
from watchword.v1.challenges_pb2 import OUTCOME_FRAUD
from watchword.v1.errands_pb2 import Errand
from watchword.v1.groups_pb2 import BoundGroup
from watchword.v1.settings_pb2 import Settings

__all__ = ["directory", "gateways"]  # the fixtures
TRIGGERS = {
    "disabled": lambda org: org.operator.disable_user("anna"),
    "deleted": lambda org: org.operator.delete_user("anna"),
    "blocked": lambda org: org.operator.block_user("anna", "investigation"),
    "phone lost": lambda org: org.operator.report_lost("anna"),
    "left the group": lambda org: set_group(org, "anna", "Sales"),
}


@pytest.mark.parametrize("trigger", TRIGGERS)
async def test_a_user_who_loses_access_is_disconnected_under_the_name_that_was_typed(org, gateways, trigger):
    await TRIGGERS[trigger](org)
    taken = [(e.application, e.name, *e.places) for e in await gateways.take()]
    assert taken == [("vpn", b"CORP\\Anna", GATEWAY)], STAYED


@pytest.mark.parametrize("presence", [people.PRESENCE_LEFT, people.PRESENCE_REMOVED])
async def test_so_is_one_who_leaves_the_directory_but_only_once(org, gateways, directory, presence):
    async def depart(how):
        change = people.PersonChange(user_id="user0", source_id="id-user0", presence=how)
        assert await org.role("connector").put_people([change], lease=directory.lease) == [None]

    await depart(presence)
    assert await gateways.answer() == ["user0"], STAYED
    await depart(people.PRESENCE_REMOVED)
    assert await gateways.answer() == [], KICKED
    assert gateways.events("user_disconnected") == [("user_disconnected", "user0", "ended")]


async def reports_fraud(org, user):
    change = people.PersonChange(user_id=user, person=people.Person(**BY_PHONE))
    leases, _ = await org.open_phones(), await org.operator.put_people([change])
    job = Errand(challenge_id=(await org.frontend.begin(user, bytes(16), application="vpn")).challenge_id, attempt=1)
    await org.role("caller").report(leases["voice"], job, OUTCOME_FRAUD)


async def test_nothing_else_disconnects_anybody(org, gateways, directory):
    await org.lock_out("anna")
    for pin in ("739184", "481937"):
        await org.operator.set_pin("anna", pin)
    await org.operator.delete_token((await org.operator.get_user("anna")).tokens[0].token_id)
    await reports_fraud(org, "ben")
    assert (await org.operator.get_user("ben")).user.HasField("block")
    await org.apply('[[rules]]\nname = "nobody"\naction = "deny"\napplications = ["vpn"]')
    assert not await directory.put("renamed", "id-user1", former="user1")
    await synchronize(directory, {"user0": [f"{POSSIBLY}remote"]})
    await org.role("connector").bind_groups(directory.lease, [BoundGroup(name="remote", id="1", misses=2)])
    assert await org.verify("user2", "vpn", "000000") == "NOT_PERMITTED", "the group was deleted"
    await gateways.permit("local:VPN", "directory:remote", "local:Sales")
    await synchronize(directory, {})
    assert await gateways.answer() == [], KICKED


async def test_a_restore_sends_nothing_and_a_trial_never_does(org, gateways):
    await org.operator.disable_user("anna")
    backup, now_ms = org.node.state, org.node.now_ms
    org.node.state = restore(backup, now_ms).driver.state
    assert org.node.state.count(DISCONNECTS) == 0, KICKED
    assert receipts.list_receipts(org.node.state, "anna", now_ms)[0].result == messages.DISCONNECT_RESULT_NOT_SENT
    await org.operator.disable_user("anna")
    assert org.node.state.count(DISCONNECTS) == 1, STAYED
    org.node.state = restore(backup, now_ms, Options(trial=Trial(now_ms, ()))).driver.state
    await org.operator.disable_user("ben")
    assert org.node.state.count(DISCONNECTS) == 0, KICKED


async def test_the_page_has_a_receipt_for_every_application(org, gateways):
    assert await gateways.receipts() == {}
    await org.operator.disable_user("anna")
    assert await gateways.receipts() == {"vpn": "SENDING", "wifi": "NO_SIGN_IN", "Intranet": "UNREACHABLE"}
    await gateways.answer("NOTHING_OPEN")
    assert (await gateways.receipts())["vpn"] == "NOTHING_OPEN"
    assert gateways.events("disconnect_failed") == []
    await org.operator.enable_user("anna")
    await gateways.connect("anna", name="CORP\\Anna")
    assert (await gateways.receipts())["vpn"] == "SIGNED_IN_AGAIN"
    org.node.now_ms += 30 * DAY_MS
    assert await gateways.receipts() == {}


async def test_a_user_who_leaves_a_group_has_a_receipt_where_no_disconnect_can_be_sent(org, gateways):
    await permit(org, {"intranet": ["local:VPN"]}, APPLICATIONS, radius=["vpn", "wifi"], saml=["intranet"])
    saml, access = await org.service("saml"), AccessContext("intranet", "", password_checked=True)
    assert (await saml.verify("anna", org.code("anna"), application="Intranet", access=access)).accepted
    assert await gateways.receipts() == {}
    await org.operator.put_people([people.PersonChange(user_id=each, person={"group": ""}) for each in ("anna", "ben")])
    assert (await gateways.receipts(), await gateways.receipts("ben")) == ({"Intranet": "UNREACHABLE"}, {})


async def test_the_plan_of_an_import_counts_the_users_whom_it_disconnects(org, gateways, tmp_path, capsys):
    await org.add("carl", group="VPN")  # he has never connected
    rows = "user,group,enabled\nanna,Sales,yes\nben,VPN,no\ncarl,Sales,no\n"
    (file := tmp_path / "users.csv").write_text(rows)
    assert await org.command("user", "import", str(file), "--dry-run", "--json") == 0
    assert json.loads(capsys.readouterr().out)["plan"] == {"disabled": 2, "disconnected": 2, "group changed": 2}
    assert await gateways.take() == [], KICKED
    assert await org.command("user", "import", str(file)) == 0
    assert await gateways.answer() == ["CORP\\Anna", "ben"], STAYED


async def test_a_connection_that_was_still_being_made_is_ended_a_minute_later(org, gateways):
    await org.operator.disable_user("anna")
    assert not await gateways.client.record_signed_in("anna", "vpn", b"anna", GATEWAY), STAYED
    await gateways.answer("NOTHING_OPEN")
    org.node.now_ms += queue.REPEATED_MS
    assert await gateways.answer() == ["CORP\\Anna"], STAYED
    assert (await gateways.receipts())["vpn"] == "ENDED"
    assert org.node.state.count(DISCONNECTS) == 0


async def test_another_server_takes_over_and_failures_are_repeated_for_a_day(org, gateways):
    await org.operator.disable_user("anna")
    (first,) = await gateways.take()
    assert await gateways.take() == []
    org.node.now_ms += queue.TAKEN_MS
    assert await gateways.answer("NO_ANSWER") == ["CORP\\Anna"], STAYED
    await gateways.take(
        messages.FinishedDisconnect(disconnect_id=first.disconnect_id, result=messages.DISCONNECT_RESULT_ENDED)
    )
    assert ((await gateways.receipts())["vpn"], gateways.events("disconnect_failed")) == ("RETRYING", [])
    for attempts in range(2, 14):
        org.node.now_ms += queue.RETRY_MS_MAX
        assert await gateways.answer("NO_ANSWER") == ["CORP\\Anna"], STAYED
        assert bool(gateways.events("disconnect_failed")) == (attempts >= 6), "the alert is early or late"
    assert gateways.events("disconnect_failed") == [("disconnect_failed", "anna", "no_answer")]
    org.node.now_ms += DAY_MS
    assert (await gateways.take(), org.node.state.count(DISCONNECTS)) == ([], 0)
    assert (await gateways.receipts())["vpn"] == "NO_ANSWER"


async def test_a_late_message_is_dropped_when_the_name_signs_in_again(org, gateways):
    await org.operator.report_lost("anna")
    await org.operator.delete_user("ben")
    await org.add("ben", group="VPN")
    await gateways.connect("anna", name="CORP\\Anna")
    await gateways.connect("ben")
    assert await gateways.answer() == [], KICKED


async def test_a_renamed_user_is_disconnected_under_the_old_name_unless_it_has_passed_on(org, gateways, directory):
    for each in ("user0", "user1"):
        assert not await directory.put(f"new-{each}", f"id-{each}", former=each)
    await org.operator.disable_user("new-user0")
    assert not await directory.put("newest", "id-user0", former="new-user0")
    assert await gateways.answer() == ["user0"], STAYED
    await gateways.connect("anna", name="user1")
    await org.operator.disable_user("new-user1")
    assert await gateways.answer() == [], KICKED
    assert (await gateways.receipts("newest"))["vpn"] == "ENDED"


async def test_a_synchronization_disconnects_a_few_users_and_many_only_after_an_approval(org, gateways, directory):
    assert await synchronize(directory, dict.fromkeys(["user0", "user1"], ())) == 2
    assert await gateways.answer() == ["user0", "user1"], STAYED
    await directory.store_groups({"user2": [], "user3": []}, ["remote"])
    assert await gateways.answer() == [], KICKED
    assert await synchronize(directory, dict.fromkeys(["user4", "user5"], ())) == 4
    assert await gateways.answer() == [], KICKED
    assert await org.verify("user2", "vpn", "000000") == "NOT_PERMITTED"
    assert (await gateways.receipts("user2"), problems(org)) == ({"vpn": "NEEDS_APPROVAL"}, ["disconnects_wait"])

    await synchronize(directory, {"user2": ["remote"], "user6": []})
    await org.operator.disable_user("user3")
    await gateways.permit("directory:remote", "local:VPN")
    assert await gateways.answer() == ["user3", "user6"]
    (waiting,) = (await org.operator.get_connector("directory")).waiting_disconnects
    assert (waiting.application, waiting.users) == ("vpn", 2)
    assert await org.command("directory", "approve") == 1, "an approval must name the disconnects"
    assert await org.command("directory", "approve", waiting.run) == 0
    assert await gateways.answer() == ["user4", "user5"], STAYED
    assert (problems(org), org.node.state.count(HOLDS)) == ([], 0)


async def test_disconnects_still_wait_for_their_approval_after_a_failover(org, gateways, directory):
    await synchronize(directory, dict.fromkeys(directory.users, ()))
    org.node.state = restore(org.node.state, org.node.now_ms, Options(failover=True)).driver.state
    await gateways.permit("local:VPN", "directory:remote", "local:Sales")
    assert await gateways.answer() == [], KICKED
    assert await gateways.receipts("user0") == {"vpn": "NEEDS_APPROVAL"}
    (waiting,) = (await org.operator.get_connector("directory")).waiting_disconnects
    await org.operator.approve_connector("directory", waiting.run)
    assert await gateways.answer() == directory.users, STAYED


async def test_approved_disconnects_that_a_restore_has_dropped_count_as_not_sent(org, gateways, directory, monkeypatch):
    monkeypatch.setattr(departures, "SWEPT_MAX", 3)
    await synchronize(directory, dict.fromkeys(directory.users, ()), allowed=8)
    assert await gateways.receipts("user0") == {"vpn": "SENDING"}
    org.node.state = restore(org.node.state, org.node.now_ms).driver.state
    assert (await gateways.answer(), await gateways.receipts("user0")) == ([], {"vpn": "NOT_SENT"})


async def test_a_restored_user_is_disconnected_from_what_was_opened_since_the_deletion(org, gateways, directory):
    await org.operator.set_settings(Settings(deleted_users_days=30))
    await org.operator.delete_user("user0")
    assert await gateways.answer() == ["user0"]
    assert not await directory.put("user0", "id-user0")
    await synchronize(directory, {"user0": ["remote"]})
    await gateways.connect("user0")
    await org.operator.restore_user("user0")
    assert await gateways.answer() == [], KICKED
    await org.operator.disable_user("user0")
    assert await gateways.answer() == ["user0"], STAYED


async def test_the_warning_ends_when_the_users_are_back(org, gateways, directory):
    await synchronize(directory, dict.fromkeys(directory.users, ()))
    await synchronize(directory, dict.fromkeys(directory.users, ("remote",)))
    assert (await gateways.answer(), problems(org), org.node.state.count(HOLDS)) == ([], [], 0), KICKED


async def test_many_users_are_disconnected_in_steps(org, gateways, directory, monkeypatch):
    monkeypatch.setattr(departures, "SWEPT_MAX", 3)
    await synchronize(directory, dict.fromkeys(directory.users, ()), allowed=8)
    assert await gateways.answer() == directory.users, STAYED


async def test_a_review_counts_those_whom_the_change_then_disconnects(org, gateways, directory, monkeypatch):
    monkeypatch.setattr(departures, "SWEPT_MAX", 3)
    await org.add("carl", group="VPN")  # has never connected
    checked = await org.operator.review_change(ProposedChange(permitted_groups={"vpn": ["directory:remote"]}))
    assert changes_in(checked) == [("vpn", "access", 3, "anna", "ben", "carl"), ("vpn", "connection", 2, "anna", "ben")]
    assert await gateways.answer() == []
    await gateways.permit("directory:remote")
    assert await gateways.answer() == ["CORP\\Anna", "ben"], STAYED


async def test_a_repeated_sign_in_and_an_empty_queue_need_no_log_entry(org, gateways):
    before = org.node.state.position.index
    await gateways.connect("ben")
    await gateways.take()
    assert org.node.state.position.index == before


async def test_only_the_applications_own_servers_record_and_take_its_disconnects(org, gateways):
    await org.operator.disable_user("anna")
    for other in (org.frontend, await org.service("saml")):
        await other.record_signed_in("ben", "vpn", b"CORP\\Anna", GATEWAY)
        assert not (await other.take_disconnects(["vpn"], ())).disconnects, STAYED
    with pytest.raises(errors.NotAllowed):
        await org.role("helpdesk").take_disconnects(["vpn"], ())
    assert await gateways.answer() == ["CORP\\Anna"], STAYED


async def test_a_user_has_a_limited_number_of_names_and_gateways(org, gateways):
    for number in range(8):
        await gateways.connect("anna", name=f"anna{number}")
        await gateways.client.record_signed_in("ben", "vpn", b"ben", bytes([number]))
    assert len(org.node.state.read(SIGNED_IN, b"anna").signed_in) == NAMES_MAX
    assert len(org.node.state.read(SIGNED_IN, b"ben").signed_in[0].places) == PLACES_MAX
    with pytest.raises(errors.InvalidArgument):
        await gateways.connect("anna", name="a" * 257)


USERS = [f"user{number}" for number in range(8)]
REMOTE = f"cn=Remote,{GROUPS}"


def without(*users):
    members = "".join(f"member: uid={each},{PEOPLE}\n" for each in users)
    return f"dn: {REMOTE}\nchangetype: modify\ndelete: member\n{members}\n"


async def test_a_run_disconnects_up_to_departures_max_and_a_deleted_group_nobody(org, tmp_path):
    units = (ldif(each, "organizationalUnit") for each in (PEOPLE, GROUPS))
    remote = ldif(REMOTE, "groupOfNames", member=[f"uid={each},{PEOPLE}" for each in USERS])
    entries = "".join((*units, *map(examples.entry, USERS), remote))
    with closing(await asyncio.to_thread(openldap.Slapd, tmp_path, entries)) as slapd:
        items = f'[[items]]\nname = "all"\nbase = "{PEOPLE}"'
        text = examples.ldap(slapd).partition("[[items]]")[0] + items
        connector = hidden.Connector(org, tmp_path, openldap.READER_PASSWORD, text)
        connector.departures_max, gateways = 2, await Gateways().start(org)
        await connector.sync()
        await org.operator.set_settings(Settings(disconnects_max=0))  # then departures_max applies
        await gateways.permit("directory:Remote")
        await connector.sync()
        await gateways.connect(*USERS)

        slapd.change(without(*USERS[:2]))
        await connector.sync(full=False)
        assert await gateways.answer() == USERS[:2], STAYED

        slapd.change(without(*USERS[2:5]))
        for _ in range(2):
            await connector.sync()
            assert (await gateways.answer(), problems(org)) == ([], ["disconnects_wait"]), KICKED
        (waiting,) = (await org.operator.get_connector("directory")).waiting_disconnects
        await org.operator.approve_connector("directory", waiting.run)
        assert await gateways.answer() == USERS[2:5], STAYED

        slapd.change(without(USERS[5]) + f"dn: {REMOTE}\nchangetype: delete\n\n")
        for _ in range(3):
            await connector.sync()
        assert await org.verify(USERS[7], "vpn", "000000") == "NOT_PERMITTED"
        assert (await gateways.answer(), "disconnects_wait" in problems(org)) == ([], False), KICKED


async def test_nothing_waits_for_an_application_that_was_removed(org, gateways, directory):
    await synchronize(directory, dict.fromkeys(directory.users, ()))
    assert problems(org)
    await permit(org, {}, {}, radius=["wifi"], saml=[], directory=[])
    assert not problems(org)
    assert await gateways.answer() == [], KICKED


async def test_a_sign_in_at_another_gateway_does_not_save_a_thief(org, gateways):
    await org.operator.report_lost("anna")
    await gateways.answer("NO_ANSWER")
    assert await gateways.client.record_signed_in("anna", "vpn", b"CORP\\Anna", b"home")
    assert (await gateways.receipts())["vpn"] == "RETRYING", STAYED
    org.node.now_ms += queue.RETRY_MS
    assert [(each.places, each.spared) for each in await gateways.take()] == [([GATEWAY], [b"home"])], STAYED


async def test_a_namesake_elsewhere_does_not_save_a_deleted_user(org, gateways):
    await org.operator.delete_user("ben")
    await org.add("ben", group="VPN")
    assert await gateways.client.record_signed_in("ben", "vpn", b"ben", b"home")
    assert await gateways.answer() == ["ben"], STAYED
    assert await gateways.receipts("ben") == {}


@pytest.mark.parametrize("trigger", TRIGGERS)
async def test_a_name_that_several_users_share_is_not_sent(org, gateways, trigger):
    await gateways.connect("anna", name="info")
    await gateways.connect("ben", name="Info")
    await TRIGGERS[trigger](org)
    assert await gateways.answer() == ["CORP\\Anna"], KICKED
    assert gateways.events("disconnect_failed") == [("disconnect_failed", "anna", "shared_name")]
    assert trigger == "deleted" or (await gateways.receipts())["vpn"] == "SHARED_NAME"


async def test_a_leavers_name_passes_to_its_next_user(org, gateways):
    await org.operator.disable_user("anna")
    await gateways.answer()
    await gateways.connect("ben", name="CORP\\Anna")
    await org.operator.disable_user("anna")
    assert await gateways.answer() == [], KICKED
    await org.operator.disable_user("ben")
    assert await gateways.answer() == ["CORP\\Anna", "ben"], STAYED


async def test_a_full_list_keeps_the_name_in_use_and_claims_no_complete_end(org, gateways):
    for name in ("a", "b", "c", "CORP\\Anna", "d"):
        await gateways.connect("anna", name=name)
    await org.operator.disable_user("anna")
    assert await gateways.answer() == ["CORP\\Anna", "b", "c", "d"], STAYED
    assert (await gateways.receipts())["vpn"] == "PARTLY_ENDED"
    assert set(gateways.events("user_disconnected", "disconnect_failed")) == {("user_disconnected", "anna", "ended")}
