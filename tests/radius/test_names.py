"""The name under which the cluster is asked, if `[domains]`, a directory and an upstream server all have a say."""

from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from frontends.errors import ConfigurationError
from frontends.names import Domains
from frontends.password.results import RightPassword
from frontends.radius import packets
from frontends.radius.answers import Accepted, Answer, Challenged, Rejected
from frontends.radius.configuration_warnings import warnings_about
from frontends.radius.first_factor import Authenticated
from tests.radius.upstreams import KEY, SlowUpstream, upstream
from tests.support.radius.asking import access_request
from tests.support.radius.in_process import FakeCluster, access_requests, client, configured
from watchword.verification import Verification

CODE = "755224"
TABLES = (
    '[domains]\n"" = "corp.example"\nCORP = "corp.example"\n'
    '[ldap]\nservers = ["ldaps://127.0.0.1"]\nbind_as = "{user}"\nbase = "dc=corp"\nname_attribute = "uid"\n'
    + upstream(1)
)
WITHOUT_CODE = "require_user_match = false"


@dataclass
class Finding:
    """A directory in which everybody is found under one name."""

    name: str

    async def look_up(self, _user: str, _typed: str) -> RightPassword:
        return RightPassword(self.name)


def accepting(check: str, name: str, others: tuple[str, ...] = ()) -> object:
    if check == "ldap":
        return SimpleNamespace(check=AsyncMock(return_value=RightPassword(name, others)))
    return SlowUpstream(Authenticated(name))


async def answer_to(
    directory: Path,
    cluster: FakeCluster,
    *typed: str,
    check: str,
    given: str = "",
    found: str | None = None,
    others: tuple[str, ...] = (),
) -> Answer:
    """The last answer to `alice`. `given`: her name from the password check. `found`: from a directory's search."""
    options = (WITHOUT_CODE,) if check in {"ldap", "radius"} else ()
    configuration = configured(directory, client(f'password = "{check}"', *options) + TABLES)
    people = None if found is None else Finding(found)
    sign_in = access_requests(cluster, KEY, configuration.options, {check: accepting(check, given, others)}, people)
    state = None
    for each in typed:
        request = packets.read(access_request("alice", each, state=state).RequestPacket(), KEY)
        answer = await sign_in.answer(request, configuration.clients[0], each)
        state = answer.state if isinstance(answer, Challenged) else None
    return answer


@pytest.mark.parametrize(
    ("check", "given", "found", "user"),
    [
        ("passcode", "", "alice", "alice"),
        ("ignored", "", "alice", "alice"),
        ("ldap", "alice", "alice", "alice"),
        ("ldap", "alice", None, "alice@corp.example"),  # with bind_as, as release 0.1.0 has it
        ("radius", "", "alice", "alice"),
        ("radius", "CORP\\alice", "alice", "alice"),
        ("radius", "alice", "a.smith@corp.example", "a.smith@corp.example"),
        ("radius", "alice", "", "alice@corp.example"),
        ("radius", "alice", None, "alice@corp.example"),
    ],
)
async def test_a_directorys_name_gets_no_domain(
    tmp_path: Path, check: str, given: str, found: str | None, user: str
) -> None:
    """The directory connector names an account without a UPN by its logon name."""
    cluster = FakeCluster(codes={CODE}, users={user})
    typed = [CODE] if check == "passcode" else ["password", CODE]
    assert isinstance(await answer_to(tmp_path, cluster, *typed, check=check, given=given, found=found), Accepted)
    assert [each[:2] for each in cluster.asked] == [(user, CODE)]


@pytest.mark.parametrize(
    ("check", "given", "found", "user"),
    [
        ("ldap", "asmith", "asmith", "asmith@corp.example"),
        ("ldap", "a.smith@corp.example", "a.smith@corp.example", "alice@corp.example"),
        ("radius", "asmith", None, "asmith"),
        ("radius", "CORP\\asmith", None, "asmith"),
        ("radius", "asmith", "a.smith@corp.example", "asmith@corp.example"),
    ],
)
async def test_a_user_under_another_of_her_names_needs_a_code(
    tmp_path: Path, check: str, given: str, found: str | None, user: str
) -> None:
    for users, expected in (({user}, Challenged), ({"bob"}, Accepted)):
        answer = await answer_to(tmp_path, FakeCluster(users=users), "password", check=check, given=given, found=found)
        assert isinstance(answer, expected)


async def test_the_directorys_name_lasts_through_the_questions_after_a_passcode(tmp_path: Path) -> None:
    due = Verification(accepted=True, reason="", advice="CHANGE_PIN", token_id="")
    cluster = FakeCluster(codes={f"2468{CODE}", "287082"}, accepted=due)
    await answer_to(tmp_path, cluster, f"2468{CODE}", "1357", "1357", "287082", check="passcode", found="asmith")
    assert [user for user, *_ in cluster.asked] == ["asmith", "asmith"]


async def test_a_user_whose_name_has_changed_in_the_directory_needs_a_code(tmp_path: Path) -> None:
    new, former = "a.jones@corp.example", "asmith@other.example"
    for others, expected in (((former,), Challenged), ((), Accepted)):
        answer = await answer_to(
            tmp_path, FakeCluster(users={former}), "password", check="ldap", given=new, found=new, others=others
        )
        assert isinstance(answer, expected)


async def test_the_new_pin_may_stand_before_the_last_code(tmp_path: Path) -> None:
    due = Verification(accepted=True, reason="", advice="CHANGE_PIN", token_id="")
    cluster = FakeCluster(codes={f"2468{CODE}", "287082"}, accepted=due)
    answer = await answer_to(tmp_path, cluster, f"2468{CODE}", "1357", "1357", "1357287082", check="passcode")
    assert isinstance(answer, Accepted)


MERGED = '[domains]\nCORP = ""\nLAB = ""\n'


class Corp:
    """A directory of the domain CORP, which tries the typed name first."""

    async def look_up(self, user: str, typed: str) -> RightPassword:
        return RightPassword("alice" if {user, typed} & {"alice", "CORP\\alice"} else "")


async def merged_answer(
    directory: Path, name: str, check: str, *, given: str = "", people: Corp | None = None, tables: str = MERGED
) -> Answer:
    """The answer to a user who has a correct password and the code of the cluster's alice."""
    with_password = () if check == "passcode" else ('code_in_password = "end"',)
    ldap = '[ldap]\nservers = ["ldaps://127.0.0.1"]\nbind_as = "{user}"\n'
    configuration = configured(directory, client(f'password = "{check}"', *with_password) + tables + ldap + upstream(1))
    sign_in = access_requests(
        FakeCluster(codes={CODE}), KEY, configuration.options, {check: accepting(check, given)}, people
    )
    request = packets.read(access_request(name, "secret" * bool(with_password) + CODE).RequestPacket(), KEY)
    return await sign_in.answer(request, configuration.clients[0], "id")


@pytest.mark.parametrize("check", ["passcode", "ignored", "radius"])
@pytest.mark.parametrize("people", [None, Corp()])
async def test_a_name_in_merged_domains_is_rejected(tmp_path: Path, check: str, people: Corp | None) -> None:
    """Another server has checked the password of LAB's alice, and the cluster's alice may be the one of CORP."""
    for name in ("LAB\\alice", "lab/alice", "alice@Lab"):
        assert await merged_answer(tmp_path, name, check, people=people) == Rejected("ambiguous_domain")
    assert isinstance(await merged_answer(tmp_path, "alice", check, people=people), Accepted)
    own = await merged_answer(tmp_path, "CORP\\alice", check, people=people)
    assert isinstance(own, Accepted) is (people is not None), "only a directory can tell which domain is the cluster's"


async def test_an_upstream_servers_name_in_merged_domains_is_rejected(tmp_path: Path) -> None:
    assert await merged_answer(tmp_path, "alice", "radius", given="LAB\\alice") == Rejected("ambiguous_domain")


async def test_merged_domains_work_if_watchword_checks_the_password(tmp_path: Path) -> None:
    assert isinstance(await merged_answer(tmp_path, "LAB\\alice", "ldap"), Accepted)


async def test_merged_domains_get_a_warning_until_one_is_declared_an_alias(tmp_path: Path) -> None:
    (warning,) = warnings_about(configured(tmp_path, client() + MERGED))
    assert "corp, lab map to the same domain" in str(warning)
    tables = MERGED + '[domain_aliases]\nLAB = "CORP"\n'
    assert not [*warnings_about(configured(tmp_path, client() + tables))]
    assert isinstance(await merged_answer(tmp_path, "LAB\\alice", "passcode", tables=tables), Accepted)


@pytest.mark.parametrize(
    ("domains", "aliases", "ambiguous"),
    [
        ({"": "corp.example", "CORP": "corp.example", "corp.example": "corp.example", "LAB": ""}, {}, ""),
        ({"CORP": "", "corp.example": "", "CORP\\": ""}, {}, ""),
        ({"CORP": "", "corp.example": "", "corp.other": ""}, {}, "corp corp.example corp.other"),
        ({"CORP": "corp.example", "@lab": "Corp.Example", "HR": "hr.example"}, {}, "corp lab"),
        ({"CORP": "", "LAB": ""}, {"OLD": "CORP"}, "corp lab old"),
    ],
)
def test_which_domains_are_ambiguous(domains: dict[str, str], aliases: dict[str, str], ambiguous: str) -> None:
    assert Domains(domains, aliases).ambiguous == set(ambiguous.split())


@pytest.mark.parametrize("aliases", [{"OLD": "HR"}, {"LAB": "CORP"}, {"": "CORP"}, {"OLD": "CORP", "OLDER": "OLD"}])
def test_an_alias_must_name_a_listed_domain(aliases: dict[str, str]) -> None:
    with pytest.raises(ConfigurationError, match="domain_aliases"):
        Domains({"CORP": "corp.example", "LAB": "lab.example"}, aliases)
