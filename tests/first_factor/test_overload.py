"""Each front end waits for admission, and overload costs a user no password try."""

import asyncio

import pytest

from cluster.state.first_factor.records import TRIES
from cluster.state.sign_in.records import LOGON_NAMES
from connectors import reporting
from connectors.ldap import Code, Session
from frontends.sign_in import admission, tries
from frontends.sign_in.admission import FrontEndAdmission
from frontends.web.first_factor import NO_ANSWER
from tests.support.end_to_end.running import WAIT_S
from tests.support.first_factor.directory import connector, id_of, ldap
from tests.support.first_factor.wiki import Wiki, is_in, is_prompt, says
from tests.support.ldap_proxy.proxy import running
from tests.support.radius.asking import ACCEPT, CHALLENGE, Gateway, access_request
from tests.support.radius.in_process import client, written
from tests.support.radius.openldap import PASSWORD, SERVICE_PASSWORD
from tests.support.rules.front_ends import Plugin, asked, radius
from watchword import errors
from watchword.problems import needs_attention, of_cluster
from watchword.v1.cluster_pb2 import FrontEndLoad

__all__ = ["connector", "ldap"]  # fixtures

USED = "overload used up a try"


def table_of(ldap):
    server = f'servers = ["{ldap.tls}"]\nca_file = "{ldap.ca_file}"'
    return f'{server}\nbind_name = "cn=service,dc=example"\nbase = "dc=example"'


async def until(condition):
    async with asyncio.timeout(WAIT_S):
        while not condition():  # noqa: ASYNC110 - there is no event for it
            await asyncio.sleep(0.01)


@pytest.fixture
async def wiki(org, connector, ldap, tmp_path):
    await connector.put("alice", id_of("alice"))
    await org.add("alice")
    return Wiki.of(tmp_path, org.frontend, table_of(ldap), SERVICE_PASSWORD, now_s=lambda: org.node.now_ms / 1000)


@pytest.fixture
def overload(monkeypatch):
    """Call it to have every new sign-in turned away. It returns the list of their applications and names."""
    arrivals, admit = [], FrontEndAdmission._admit

    async def too_late(self, entry, arrival):
        arrivals.extend([] if arrival.has_begun else [arrival[:2]])
        await admit(self, entry, arrival if arrival.has_begun else arrival._replace(until=0))

    return lambda: monkeypatch.setattr(FrontEndAdmission, "_admit", too_late) or arrivals


async def test_a_page_turns_a_password_away_unsent_and_takes_a_code(org, wiki, overload, monkeypatch):
    prompt, first = await wiki.password("alice", PASSWORD), await wiki.arrive()
    arrivals = overload()
    monkeypatch.setattr(Session, "bind", None)
    again = await wiki.send(first, user="alice", password="typo")
    assert (again.status_code, says(again, NO_ANSWER), arrivals) == (503, True, [("wiki", "alice")])
    assert org.node.state.read(TRIES, b"alice") is None, USED
    assert is_in(await wiki.send(prompt, code=org.code("alice")))


async def test_the_ldap_proxy_and_plugins_turn_new_sign_ins_away(org, wiki, ldap, overload, tmp_path_factory):
    plugin, code = Plugin(org.frontend, tmp_path_factory.mktemp("plugin")), org.code("alice")
    transaction = (await plugin.check("alice"))[1]["transaction_id"]
    arrivals = overload()
    async with running(tmp_path_factory.mktemp("proxy"), ldap, org.frontend, lambda: org.node.now_ms / 1000) as proxy:
        assert await proxy.bind("alice", f"{PASSWORD},{code}") == Code.UNAVAILABLE
        assert await proxy.bind("cn=service,dc=example", SERVICE_PASSWORD) == 0
    with pytest.raises(KeyError):  # an error has no decision
        await plugin.check("alice", code)
    assert arrivals == [("wiki", "alice"), ("adfs", "alice")]
    assert (await plugin.check("alice", code, transaction_id=transaction))[0] == "ACCEPT"


@pytest.mark.parametrize(("call", "is_applied"), [("reserve_password_try", True), ("release_password_try", False)])
async def test_a_try_is_given_back_if_the_cluster_was_too_slow(org, wiki, monkeypatch, call, is_applied):
    real, slow = getattr(org.frontend, call), [True, True]

    async def too_slow(*given, **named):
        if not slow:
            return await real(*given, **named)
        slow.pop()
        if is_applied:
            await real(*given, **named)
        raise errors.NoAnswerInTime("busy")

    monkeypatch.setattr(org.frontend, call, too_slow)
    monkeypatch.setattr(tries, "GIVE_BACK_PAUSES_S", (0, 0))
    assert says(await wiki.password("alice", PASSWORD), NO_ANSWER)
    await until(lambda: not tries._giving_back)
    assert org.node.state.read(TRIES, b"alice") is None, USED
    slow.clear()
    assert is_prompt(await wiki.password("alice", PASSWORD))


async def test_a_packet_at_two_servers_is_one_decision(org, wiki, ldap, tmp_path):
    written(tmp_path / "reader", SERVICE_PASSWORD)
    options = client('password = "ldap"', 'code_in_password = "end"', "timeout_s = 30")
    options += f'[ldap]\npassword = "file:reader"\ntimeout_s = 30\n{table_of(ldap)}'
    packet = access_request("alice", PASSWORD + org.code("alice"))
    async with radius(org.frontend, tmp_path, options) as first, radius(org.frontend, tmp_path, options) as second:
        with Gateway() as gateway:
            assert [(await gateway.ask(packet, port)).code for port in (first, second)] == [ACCEPT] * 2
    assert len((await org.operator.get_user("alice")).attempts) == 1


@pytest.mark.parametrize("front_end", ["page", "radius", "proxy"])
async def test_the_cluster_learns_a_logon_name_for_after_a_restart(
    org, connector, ldap, tmp_path, monkeypatch, front_end
):
    await connector.put("schulz", id_of("thomas"))
    await org.add("schulz")
    await org.verify("schulz", "wiki")
    typed, table = "thomas", f'{table_of(ldap)}\nlogin_attributes = ["uid"]\nname_attribute = "sn"'
    used, enter = set(), FrontEndAdmission.enter
    monkeypatch.setattr(FrontEndAdmission, "enter", lambda self, arrival: used.add(self) or enter(self, arrival))
    monkeypatch.setattr(admission, "RECORD_PAUSE_S", 0.01)
    if front_end == "page":
        assert is_prompt(await Wiki.of(tmp_path, org.frontend, table, SERVICE_PASSWORD).password(typed, PASSWORD))
    elif front_end == "radius":
        written(tmp_path / "reader", SERVICE_PASSWORD)
        options = client('password = "ldap"', "timeout_s = 30") + f'[ldap]\npassword = "file:reader"\n{table}'
        async with radius(org.frontend, tmp_path, options) as port:
            assert (await asked(port, typed, PASSWORD)).code == CHALLENGE
    else:
        async with running(
            tmp_path, ldap, org.frontend, lambda: org.node.now_ms / 1000, ldap={"name_attribute": "sn"}
        ) as proxy:
            assert await proxy.bind(typed, f"{PASSWORD},{org.code('schulz')}") == 0
    assert await org.frontend.find_known_names([typed]) == [False]
    async with used.pop().exchange_names_with(org.frontend):
        await until(lambda: org.node.state.read(LOGON_NAMES, b"schulz"))
    assert await org.frontend.find_known_names([typed, "CORP\\Thomas", "meier"]) == [True, True, False]


async def test_a_user_has_few_logon_names_and_they_go_with_the_user(org):
    await org.add("anna")
    await org.verify("anna", "wiki")
    for name in "abcde":
        await org.frontend.record_logon_names({name: "Anna", "": "anna", "x": "nobody"})
    assert await org.frontend.find_known_names([*"abcdex"]) == [False, True, True, True, True, False]
    with pytest.raises(errors.InvalidArgument):
        await org.frontend.record_logon_names({str(number): "anna" for number in range(65)})
    await org.operator.delete_user("anna")
    assert org.node.state.read(LOGON_NAMES, b"anna") is None


async def test_the_cluster_says_only_whether_the_given_names_have_signed_in(org):
    for name in ("anna", "ben", "emil@corp.example"):
        await org.add(name, mail=f"{name[0]}.surname@example.org")
    for name in ("ben", "emil@corp.example"):
        await org.verify(name, "wiki")
    known, others = ["Ben@corp", "CORP\\Emil", "B.Surname@example.org"], ["anna", "a.surname@example.org", "em", ""]
    assert await org.frontend.find_known_names(known + others) == [True] * 3 + [False] * 4
    assert not any(await org.frontend.find_known_names(["x" * 128] * 256))
    for too_much in (["x"] * 257, ["x" * 129]):
        with pytest.raises(errors.InvalidArgument):
            await org.frontend.find_known_names(too_much)
    with pytest.raises(errors.NotAllowed):
        await org.role("portal").find_known_names(known)


async def test_lasting_overload_is_a_problem_until_it_ends(org, monkeypatch):
    async def problems_once(*, is_listed):
        async with asyncio.timeout(WAIT_S):
            while True:
                found = [each for each in of_cluster(await org.operator.get_statuses()) if each.name == "overloaded"]
                if bool(found) == is_listed:
                    return found

    monkeypatch.setattr(reporting, "CHECK_S", 0.01)
    load = FrontEndLoad(overloaded=["vpn"], used_ratios={"waiting": 0.5})
    async with reporting.report_in_background(org.frontend, lambda: load):
        (problem,) = await problems_once(is_listed=True)
        assert (problem.subject, problem.cause, needs_attention(problem)) == ("frontend", "vpn", True)
        assert (await org.operator.get_status()).loads[0].used_ratios == {"waiting": 0.5}
        assert not (await org.frontend.get_status()).loads
        del load.overloaded[:]
        await problems_once(is_listed=False)
