"""A site file that can't be read is never an empty one, and a cluster that took one for empty gets its facts back."""

import json
import os
import sys
import tomllib
from contextlib import contextmanager
from unittest.mock import patch

import pytest
import tomli
from hypothesis import given
from hypothesis import strategies as st

from cluster.node.backup.recipients import recipients_in
from cluster.node.consensus.versions import find_due_version_rise
from cluster.node.restore.restored_node import begin_incarnation
from cluster.node.restore.source import BACKUP
from cluster.node.restore.state_copy import RecoveredState
from cluster.services.site import site as site_service
from cluster.services.site.file_facts import facts_of
from cluster.services.site.stored_file import find_lost_facts, site_file
from cluster.state.core.commands import VERSION
from cluster.state.core.results import Code
from cluster.state.core.store import SINGLE
from cluster.state.invariants import find_violations
from cluster.state.members.commands import ReportMember
from cluster.state.owned import owners
from cluster.state.restored_state import Options
from cluster.state.rules import permitted
from cluster.state.site.records import APPLICATION_GROUPS, CONSOLE_URL, PLUGIN_ORIGINS, PROGRAMS, Permission
from tests.support.rules.organization import held_node, organization
from tests.support.state.fixtures import new_state, reloaded
from tests.support.state.restored import MEMBER
from tests.support.state.site import NODE, Site
from tools.site import changes
from watchword.errors import FailedPrecondition, InvalidArgument
from watchword.text_files import UnusableFile
from watchword.toml_files import find_new_syntax, toml_of

VPN = """[applications.vpn]
kind = "radius"
addresses = ["192.0.2.10"]
secret = "secret:vpn"
password = "passcode"
permitted_groups = ["local:VPN"]
"""
WITH_COMMA = VPN + "attributes = { Session-Timeout = 36000, }\n"
RULES_WITH_COMMA = 'rules = [{ name = "open", action = "require", }]\n'
EVERYTHING = f"""[web]
console_url = "https://admin.example.org"
{WITH_COMMA}
[applications.wiki]
kind = "oidc"
groups = ["local:Editors"]
permitted_groups = ["Staff"]
[applications.windows]
kind = "plugin"
passkey_origins = ["https://pc.example.org"]
[applications.shop]
kind = "program"
password_checked = true
own_users = true
"""
LET_IN = "a user outside the permitted groups got in"
STORED = "a file was stored that a machine can't read"
PROBLEM = "site_file_not_in_force"


@contextmanager
def as_earlier_release():
    """The node stores any file, without facts."""

    async def no_facts(*_arguments, **_options):
        return site_service.msgspec.msgpack.encode(facts_of(b"", b""))

    with patch.object(site_service, "_packed_facts", no_facts):
        yield


async def refusal_of(change):
    try:
        await change
    except (InvalidArgument, FailedPrecondition) as error:
        return f"{error.reason}: {error}"
    pytest.fail(STORED)


async def problems(org):
    return {each.name: each.text for each in await org.operator.list_problems()}


async def limit_vpn(org):
    await changes.store_secret(org.operator, "vpn", b"the gateway's secret")
    await org.add("alice")
    await org.add("bob")
    await org.operator.set_membership("alice", "VPN", member=True)
    await org.manage(VPN, radius=["vpn"])


async def admitted(org):
    return [user for user in ("alice", "bob") if await org.verify(user, "vpn") == "ACCEPTED"]


@pytest.mark.parametrize("text", [VPN + "[", VPN + 'ca_file = "C:\\new"', "a = " + "[" * 5_000 + "]" * 5_000])
async def test_a_node_refuses_a_file_that_it_cannot_read(tmp_path, text):
    async with organization(tmp_path) as org:
        await limit_vpn(org)
        assert "must be exact TOML" in await refusal_of(org.manage(text, radius=["vpn"]))
        assert "the rule file" in await refusal_of(org.operator.replace_rules(text.encode(), 0))
        assert await admitted(org) == ["alice"], LET_IN


async def test_a_node_takes_toml_1_1_only_after_the_upgrade(tmp_path):
    async with organization(tmp_path, held_node()) as org:
        await limit_vpn(org)
        refusal = await refusal_of(org.manage(WITH_COMMA, radius=["vpn"]))
        assert refusal.startswith("CLUSTER_VERSION: line 7 has a comma before }")
        assert "line 1 has a comma" in await refusal_of(org.operator.replace_rules(RULES_WITH_COMMA.encode(), 0))
        await org.raise_version()
        await org.manage(WITH_COMMA, radius=["vpn"])
        await org.operator.replace_rules(RULES_WITH_COMMA.encode(), 0)
        assert await admitted(org) == ["alice"], LET_IN
        assert PROBLEM not in await problems(org)


async def test_the_command_sends_no_toml_1_1_to_a_node_of_the_previous_release(tmp_path, capsys):
    (site := tmp_path / "site.toml").write_text(WITH_COMMA)
    (rules := tmp_path / "rules.toml").write_text(RULES_WITH_COMMA)
    async with organization(tmp_path, held_node()) as org:
        await limit_vpn(org)
        with as_earlier_release(), patch("cluster.services.rules.rules.check_read_by_all", no_check):
            assert await org.command("site", "apply", str(site), "--yes") == 1, STORED
            assert await org.command("rules", "apply", str(rules), "--yes") == 1, STORED
        assert " ".join(capsys.readouterr().err.split()).count("remove that comma") == 2


async def no_check(*_arguments):
    pass


async def test_status_names_dropped_groups_until_the_file_is_stored_again(tmp_path):
    async with organization(tmp_path, held_node()) as org:
        await limit_vpn(org)
        assert PROBLEM not in await problems(org)
        with as_earlier_release():
            await org.manage(WITH_COMMA, radius=["vpn"])
        assert await admitted(org) == ["alice", "bob"]
        assert "every user may enter vpn" in (await problems(org)).get(PROBLEM, ""), "nothing names the open door"
        await org.manage(WITH_COMMA.replace(", }", " }"), radius=["vpn"])
        assert PROBLEM not in await problems(org)


async def test_a_stored_file_that_no_release_reads_is_named_and_can_be_replaced(tmp_path):
    (file := tmp_path / "site.toml").write_text(VPN)
    async with organization(tmp_path) as org:
        await limit_vpn(org)
        await org.manage("# all applications are removed")
        with as_earlier_release():
            await org.manage("[")
        assert "can't be read" in (await problems(org))[PROBLEM]
        assert await org.command("site", "apply", str(file), "--yes") == 0
        assert PROBLEM not in await problems(org)
        assert await org.command("site", "revert", "3", "--yes") == 2


def old_site(*files):
    """A cluster at version 15 whose node has taken these files for empty ones."""
    site = Site(new_state(command_version=15))
    applications = {"radius": ["vpn"], "oidc": ["wiki"], "plugins": ["windows"]}
    needs = {"roles": dict.fromkeys(applications, ()), "secrets": {}, "uses": {}, "application_keys": applications}
    for file in files:
        assert site.activate(file.encode(), json.dumps(needs).encode()).code is Code.OK
    site.ok(ReportMember(VERSION, "0.12.0"), client=NODE)
    return site


def rise(site):
    events = site.ok(find_due_version_rise(site.state), client=NODE).events
    return [event.subject for event in events if event.kind == "cluster_migrated"]


def restore(site):
    recovered = RecoveredState(BACKUP, "one.backup", site.state, site.state.identity, highest_incarnation=1)
    restoration = begin_incarnation(recovered, MEMBER, 0, Options(), os.urandom, site.now_ms)
    site.state = reloaded(restoration.state)
    return list(restoration.closed.migrated)


@pytest.mark.parametrize("migrate", [rise, restore])
def test_the_facts_of_a_file_that_was_taken_for_empty_return(migrate):
    site = old_site(EVERYTHING)
    described = migrate(site)
    state = site.state
    # The directory has not reported Staff, and the group applies nevertheless.
    expected = {"vpn": Permission(("local:VPN",), ("local:VPN",)), "wiki": Permission(("Staff",), ("Staff",))}
    assert permitted.permissions_by_application(state) == expected, LET_IN
    assert described == [
        "vpn admits only its permitted groups again",
        "wiki admits only its permitted groups again",
        "the program shop exists again, and needs a new certificate or API key",
    ]
    assert state.read(CONSOLE_URL, SINGLE) == "https://admin.example.org"
    assert state.read(APPLICATION_GROUPS, SINGLE) == ("local:editors",)
    assert state.read(PLUGIN_ORIGINS, b"windows").urls == ("https://pc.example.org",)
    assert state.read(PROGRAMS, b"shop").password_checked
    assert owners.is_owner(state, "shop")
    assert find_lost_facts(state) is None
    assert list(find_violations(state)) == []


@pytest.mark.parametrize("migrate", [rise, restore])
def test_after_a_file_that_no_release_reads_the_groups_of_the_running_revision_return(migrate):
    site = old_site(VPN, "[")
    assert site_file(site.state) == VPN.encode()
    assert migrate(site) == ["vpn admits only its permitted groups again"], LET_IN


@pytest.mark.parametrize("migrate", [rise, restore])
@pytest.mark.parametrize("files", [(), ("[",), (VPN, "# no groups"), (VPN.replace('["local:VPN"]', "1"),)])
def test_no_file_keeps_a_cluster_from_the_new_version(migrate, files):
    site = old_site(*files)
    assert migrate(site) == []
    assert site.state.identity.command_version == VERSION


def test_the_rise_brings_back_no_groups_of_a_file_that_was_replaced_meanwhile():
    site = old_site(WITH_COMMA)
    proposed = find_due_version_rise(site.state)
    assert site.activate(b"# no groups").code is Code.OK
    assert site.run(proposed, client=NODE).field == "site_changed", "an earlier file's groups have returned"
    assert rise(site) == []


def test_an_unreadable_file_names_no_backup_recipient():
    assert recipients_in(b"[backups") == []


@pytest.mark.parametrize(
    "text", ['bind_name = "CORP\\extern-mfa"', 'directory = "/mnt\\export"', 'a = 1\npassword = """\\e"""']
)
def test_a_backslash_before_an_e_is_explained(text):
    with pytest.raises(UnusableFile, match=f"line {text.count('\n') + 1}: in double quotes, a backslash begins"):
        toml_of(text.encode())
    toml_of(text.replace("\\e", "/e").encode())
    toml_of(text.replace('"', "'").replace("directory", "name").encode())
    toml_of(text.replace("\\e", "\\u001b").encode())


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("a = {b = 1, }", [(1, "a comma before }")]),
        ("\na = {b = 1, # why\n c = 2}", [(2, "a line break between { and }")]),
        ('a = """\n\n"""\n"\\x41" = 1', [(4, "the escape \\x")]),
        ("a = 1979-05-27T07:32Z", [(1, "a time without seconds")]),
        ("a = {b = [\n1,\n], c = '''\n'''}\nd = 1979-05-27 07:32:00+07:00", []),
        ('a = "\\\\x41 {,} 07:32" # {,} "\nb = \'\\e\'\n["{"]\n', []),
    ],
)
def test_new_syntax_is_found_with_its_line(text, expected):
    tomli.loads(text)
    assert [found[:2] for found in find_new_syntax(text)] == expected


def _texts(quote):
    pieces = st.sampled_from(["\\e", "\\x41", "\\\\", '\\"', "'", '"', "e", "{", ",}", "#", "\n", "07:32", "]"])
    return st.lists(pieces, max_size=4).map(lambda chosen: f"{quote}{''.join(chosen)}{quote}")


def _lists(values, opening, closing):
    spaces = st.sampled_from(["", "", "", " ", "\n", "\r\n", " # ,}'\n"])
    keys = ["a = ", "b = ", "c = "] if opening == "{" else [""] * 3
    items = st.lists(st.tuples(spaces, values, spaces), max_size=3)
    joined = items.map(lambda found: ",".join(f"{a}{key}{b}{c}" for key, (a, b, c) in zip(keys, found, strict=False)))
    return st.tuples(joined, st.sampled_from(["", "", ","]), spaces).map(
        lambda parts: f"{opening}{''.join(parts)}{closing}"
    )


_TIMES = ["1", "07:32", "07:32:00.5", "1979-05-27T07:32+07:00", "1979-05-27 07:32:00-07:00"]
_VALUES = st.recursive(
    st.one_of(st.sampled_from(_TIMES), *map(_texts, ('"', "'", '"""', "'''"))),
    lambda values: _lists(values, "{", "}") | _lists(values, "[", "]"),
    max_leaves=5,
)


@pytest.mark.skipif(sys.version_info >= (3, 15), reason="machine: only the tomllib of Python 3.14 reads TOML 1.0")
@given(_VALUES)
def test_a_text_without_new_syntax_is_exactly_one_that_python_3_14_reads(value):
    def reads(parser):
        try:
            parser.loads(text)
        except ValueError:
            return False
        return True

    text = f"key = {value}\n[table]\n"
    if reads(tomli):
        assert reads(tomllib) == (not any(find_new_syntax(text)))
