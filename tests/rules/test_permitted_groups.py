"""An application admits only the members of its permitted groups, whatever the rules say."""

import json
from collections import Counter
from pathlib import Path
from random import Random

import pytest
import tomli_w

from cluster.state.invariants import find_violations
from cluster.state.sign_in.records import MAIN_FAILURES
from cluster.state.users.fields import POSSIBLY
from frontends.site import services
from frontends.site.reading import SiteError
from tests.rules.random_lists import ADDRESSES, random_rules
from tests.support.radius import freeradius
from tests.support.radius.asking import ACCEPT, REJECT
from tests.support.radius.in_process import client
from tests.support.rules.directory import Connector
from tests.support.rules.examples import BY_PHONE, WIKI, rule
from tests.support.rules.front_ends import asked, radius, table
from tests.support.rules.organization import DAY_MS, WRONG, Organization, problems
from tests.support.rules.permitting import permit
from tests.support.state.fixtures import reloaded
from tools.site import changes
from watchword import errors
from watchword.access import AccessContext
from watchword.browser_calls import SignInDescription
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import browsers_pb2 as browsers
from watchword.v1 import challenges_pb2 as challenges
from watchword.v1 import errands_pb2 as errands

Capture = pytest.CaptureFixture[str]
OUTSIDER = "an outsider got in"
SITE = '[applications.vpn]\nkind = "radius"\npassword = "passcode"\naddresses = ["192.0.2.1"]\nsecret = "secret:vpn"\n'
LIMITED = SITE + 'permitted_groups = ["VPN"]\n'


async def ways_in(org: Organization, user: str, application: str, address: str) -> set[str]:
    """Everything that the cluster accepts from a front end that claims as much as it can."""
    access, front_end = AccessContext(application, address, password_checked=True), org.role("everything")
    required = await front_end.assess(user, access=access, can_forward=True, in_directory=True, forward_unknown=True)
    found = {required.kind} & {"ACCEPT", "FORWARD", "ENROLL", "EMAIL_LINK", "SECOND_FACTOR"}
    if not required.rule:
        found.add("the front end's own exceptions")
    if (await front_end.exempt(user, network=True, access=access)).accepted:
        found.add("network")
    if (await front_end.verify(user, org.code(user), access=access)).accepted:
        found.add("code")
    if user == "ben":
        await org.operator.issue_bypass(user, "lost", seconds=60, without_code=True)
        found |= {"bypass"} if (await front_end.exempt(user, bypass=True, access=access)).accepted else set()
    return found


async def test_no_list_of_rules_admits_a_user_outside_the_groups(org: Organization) -> None:
    await try_random_rules(org, 12)


@pytest.mark.long
@pytest.mark.timeout(900)
async def test_many_more_lists_of_rules(org: Organization) -> None:
    await try_random_rules(org, 200)


async def try_random_rules(org: Organization, rounds: int) -> None:
    random, connector, seen = Random(rounds), await Connector.of(org), Counter[str]()
    users = {"anna": "sales", "ben": "admins", "carl": "sales; admins", "dora": ""}
    for name, groups in users.items():
        await org.add(name, token=name != "carl", group=groups)
    await org.manage(radius=["vpn"], oidc=["wiki"])
    await connector.store_groups({"dora": [f"{POSSIBLY}field"], "nobody": ["other"]}, ["field", "other"])
    for _ in range(rounds):
        rules, application = random_rules(random, 0.3), random.choice(["vpn", "wiki"])
        await org.apply(tomli_w.dumps({"rules": rules}), at_once=True)
        chosen = random.choice(["sales", "admins"])
        await permit(org, {application: [f"local:{chosen}", "directory:field"]})
        for user in (*users, "nobody"):
            found = await ways_in(org, user, application, random.choice(["", *ADDRESSES]))
            assert not found or chosen in users.get(user, ""), f"{OUTSIDER}: {user}, {found}, {chosen}, {rules}"
            seen.update(found)
    assert {"ACCEPT", "SECOND_FACTOR", "code", "bypass", "network"} <= seen.keys(), seen


async def test_a_refusal_counts_no_failure_uses_up_no_code_and_is_in_the_history(org: Organization) -> None:
    await org.add("anna", group="Sales")
    await permit(org, {"vpn": ["VPN"]}, radius=["vpn", "wiki"])
    code = org.code("anna")
    denied = await org.frontend.verify("anna", code, application="Vpn")  # as a program of an earlier release asks
    assert denied == await org.frontend.verify("nobody", code, application="vpn"), OUTSIDER
    assert await org.verify("anna", "vpn", WRONG) == "NOT_PERMITTED"
    assert org.node.state.read_packed(MAIN_FAILURES, b"anna") is None
    assert not getattr(org.node.recorded[-1], "rule", "")
    (problem,) = (await org.operator.explain_person("anna")).hindrances
    assert "NOT_PERMITTED" in str(problem)
    assert await org.verify("anna", "wiki", code) == "ACCEPTED"


async def test_a_phone_that_rings_admits_nobody_who_was_excluded_meanwhile(org: Organization) -> None:
    leases = await org.open_phones()
    await org.add("anna", **BY_PHONE)
    ringing = await org.frontend.begin("anna", bytes(16), access=WIKI)
    await permit(org, {"wiki": ["local:editors"]}, oidc=["wiki"])
    errand = errands.Errand(challenge_id=ringing.challenge_id, attempt=1)
    await org.role("caller").report(leases["voice"], errand, challenges.OUTCOME_PRESSED, digits=org.keys_for(errand))
    assert (await org.frontend.await_(ringing.challenge_id, timeout_s=0)).decision == "REJECT", OUTSIDER
    assert org.node.recorded[-1].reason.name == "NOT_PERMITTED"


async def test_the_end_of_a_sign_in_on_a_page_is_decided_again(org: Organization) -> None:
    await org.add("anna", further_groups="editors")
    await permit(org, {"wiki": ["local:editors"]}, oidc=["wiki"])
    await org.apply(rule('remember = "7d"'))
    assert await org.verify("anna", "wiki") == "ACCEPTED"
    await org.operator.set_membership("anna", "editors", member=False)
    request = browsers.FinishSignInRequest(sign_in_id=bytes(8), method=authentication.PROOF_CODE)
    finished = await org.frontend.finish_sign_in(SignInDescription("anna", WIKI, "wiki"), request)
    assert (finished.accepted, finished.cause) == (False, "not_permitted")


@pytest.mark.long
async def test_the_exceptions_of_a_radius_server_admit_only_members(org: Organization, tmp_path: Path) -> None:
    await org.add("anna", token=False, group="VPN")
    await org.add("new", token=False)
    await permit(org, {"vpn": ["VPN"]}, radius=["vpn"])
    (folder := tmp_path / "upstream").mkdir()
    upstream = freeradius.FreeRadius(folder, [9])
    try:
        for option in ("require_token = false", 'exempt_networks = ["192.0.2.0/24"]'):
            options = client('password = "radius"', option) + table("upstream", upstream)
            async with radius(await org.service("radius"), tmp_path, options) as port:
                answers = [await asked(port, each, freeradius.PASSWORD, "192.0.2.7") for each in ("anna", "new")]
            assert [each.code for each in answers] == [ACCEPT, REJECT]
    finally:
        upstream.close()


async def test_a_server_that_still_runs_a_renamed_or_removed_application_admits_nobody(org: Organization) -> None:
    await org.add("anna")
    await permit(org, {"vpn": ["local:vpn"]}, radius=["vpn", "wifi"])
    server = await org.service("radius")
    for names in (["office", "wifi"], ["wifi"]):
        await permit(org, {"office": ["local:vpn"] * ("office" in names)}, radius=names)
        with pytest.raises(errors.NotAllowed):
            await server.verify("anna", org.code("anna"), access=AccessContext("vpn"))
    assert (await server.verify("anna", org.code("anna"), access=AccessContext("wifi"))).accepted


async def test_a_change_waits_until_its_groups_are_read_and_an_outage_changes_nothing(org: Organization) -> None:
    async def admitted(application: str = "vpn") -> list[str]:
        return [each for each in ("anna", "ben") if await org.verify(each, application) == "ACCEPTED"]

    connector = await Connector.of(org)
    await org.manage(radius=["vpn"], directory=[])
    for number, name in enumerate(("anna", "ben")):
        await connector.put(name, str(number))
        await org.add(name)
    await connector.store_groups({}, [])
    await permit(org, {"vpn": ["VPN"], "wifi": ["VPN"]}, radius=["vpn", "wifi"])
    assert (await org.role("connector").get_wanted_groups("directory")).names == ["vpn"]
    assert (await admitted(), await admitted("wifi")) == (["anna", "ben"], []), "only an existing application waits"
    assert (await org.operator.explain_rules("anna", "wifi")).membership_unknown
    assert "rule_permitted_groups_wait" in problems(org)
    await connector.store_groups({"anna": ["vpn"]}, ["vpn"])
    assert await admitted() == await admitted("wifi") == ["anna"]
    assert "rule_permitted_groups_wait" not in problems(org)

    await permit(org, {"vpn": ["directory:Sales"], "wifi": ["VPN", "local:guests"]})
    org.node.now_ms += 30 * DAY_MS
    org.node.state = reloaded(org.node.state)
    await org.operator.set_membership("ben", "guests", member=True)
    assert (await admitted(), await admitted("wifi")) == (["anna"], ["anna", "ben"])
    await permit(org, {"vpn": ["directory:Sales"], "wifi": ["VPN"]})
    assert await admitted("wifi") == ["anna"], "removing a group needs no connector"
    await (await Connector.of(org)).store_groups({"ben": ["sales"]}, ["vpn", "sales"])
    assert await admitted() == ["ben"]
    assert [each.subject for each in org.node.recorded if "permitted" in each.kind and each.application == "vpn"] == [
        *["* -> VPN"] * 2,
        *["VPN -> directory:Sales"] * 2,
    ]
    assert not list(find_violations(org.node.state))


async def test_access_follows_a_renamed_user_and_not_the_name(org: Organization) -> None:
    connector = await Connector.of(org)
    await connector.put("anna", "1")
    await connector.store_groups({"anna": ["vpn"]}, ["vpn"])
    await permit(org, {"vpn": ["VPN"]}, radius=["vpn"])
    await connector.put("anne", "1", "anna")
    await connector.put("anna", "2")
    await org.add("ben", group="VPN")  # a local namesake of the group
    explained = [await org.operator.explain_rules(each, "vpn") for each in ("anne", "anna", "ben")]
    assert [each.not_permitted for each in explained] == [False, True, True]


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (SITE + "permitted_groups = []", "applications.vpn.permitted_groups: the list is empty"),
        (SITE + 'permitted_groups = "VPN"', "must be a list"),
        (SITE + 'permitted_groups = ["a;b"]', "must be a list"),
        (LIMITED + 'on_unavailable = "accept"', 'can\'t be combined with on_unavailable = "accept"'),
        (LIMITED + "require_user_match = false", "can't be combined with require_user_match = false"),
        ('[console]\npermitted_groups = ["IT"]', "console.permitted_groups: this could lock all operators out"),
    ],
    ids=lambda text: text[-24:],
)
async def test_the_command_and_the_cluster_both_refuse(org: Organization, text: str, words: str) -> None:
    with pytest.raises(SiteError, match=words):
        services.validate_site_file(text.encode())
    with pytest.raises(errors.InvalidArgument, match=words):
        await org.manage(text, radius=["vpn"])


async def test_from_application_add_to_the_explanation(org: Organization, tmp_path: Path, capsys: Capture) -> None:
    await org.add("anna", group="VPN")
    await org.add("ben", group="Sales")
    await changes.activate(org.operator, "#", 0)
    words = ("application", "add", "vpn", "--radius", "192.0.2.1", "--permitted-group", "VPN")
    assert await org.command(*words, "--permitted-group", "Acounting") == 0
    assert 'warning: the group "acounting" exists nowhere' in capsys.readouterr().err
    await org.apply(rule('action = "skip"'))
    assert await org.command("rules", "explain", "ben", "--application", "vpn") == 0
    assert capsys.readouterr().out.splitlines()[1:] == [
        "Permitted groups: VPN, Acounting (not a member)",
        "hit   One (not reached)",
        "The permitted groups decide: deny.",
        "The user is denied.",
    ]
    (file := tmp_path / "site.toml").write_bytes((await org.operator.get_site()).file.replace(b'"VPN"', b'"Sales"'))
    assert await org.command("site", "apply", str(file), "--dry-run") == 0
    assert "vpn:\n  1 user will lose access: anna\n  1 user will gain access: ben\n" in capsys.readouterr().out
    assert await org.command("site", "apply", str(file), "--json") == 0
    assert len(json.loads(capsys.readouterr().out)["changes"]) == 2
    assert [await org.verify(each, "vpn") for each in ("anna", "ben")] == ["NOT_PERMITTED", "ACCEPTED"]
