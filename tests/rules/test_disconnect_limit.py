"""One limit holds mass disconnects back, whether a directory, a site file, a script or an import causes them."""

from unittest.mock import Mock

import pytest

from cluster.services.problems.services import find_state_problems
from cluster.state.disconnects import departures
from cluster.state.disconnects.records import HOLDS
from tests.rules.gateways import KICKED, STAYED, Gateways, directory, gateways, set_group, synchronize
from tests.support.rules.consoles import console_of, operator_with_passkey
from tests.support.rules.organization import problems
from tools.site import changes
from watchword.v1.settings_pb2 import Settings

__all__ = ["directory", "gateways"]  # the fixtures
USERS = ["anna", "ben", "carl"]
SITE = """[applications.vpn]
kind = "radius"
password = "passcode"
addresses = ["192.0.2.1"]
secret = "secret:vpn"
disconnect_servers = ["192.0.2.1:3799"]
permitted_groups = ["local:{}"]
"""


@pytest.fixture
async def vpn(org):
    """Three users are connected, which is one more than the limit. There is no directory."""
    await org.operator.set_settings(Settings(disconnects_max=2))
    await org.add("sally", group="Sales")
    await changes.store_secret(org.operator, "vpn", b"s" * 32)
    await changes.activate(org.operator, SITE.format("VPN"), 0)
    made = Gateways()
    made.org, made.client = org, await org.service("radius")
    for each in USERS:
        await org.add(each, group="VPN")
    await made.connect(*USERS)
    assert await sent(made) == []
    return made


@pytest.fixture
def apply(org, tmp_path, monkeypatch):
    async def taken(client, _output):
        return await client.list_machines()  # the machine has no agent that would report

    async def run(group, *options):
        (file := tmp_path / "site.toml").write_text(SITE.format(group))
        return await org.command("site", "apply", str(file), *options)

    monkeypatch.setattr(changes, "wait_until_applied", taken)
    return run


async def sent(gateways):
    """The names that are sent at once, or when the change counts as complete."""
    early = await gateways.answer()
    gateways.org.node.now_ms += departures.PAUSE_MS
    return early + await gateways.answer()


async def approve(org):
    (problem,) = (
        each for each in find_state_problems(org.node.state, org.node.now_ms) if each.name == "disconnects_wait"
    )
    assert await org.command(*problem.text.split("`")[1].split()[1:]) == 0


async def test_a_scripts_site_file_applies_and_only_its_disconnects_wait(org, vpn, apply, capsys):
    assert await apply("VNP") == 0
    assert "wait for an approval" in capsys.readouterr().err
    assert await sent(vpn) == [], KICKED
    assert (await org.verify("anna", "vpn"), await vpn.receipts()) == ("NOT_PERMITTED", {"vpn": "NEEDS_APPROVAL"})
    assert await apply("Sales", "--yes") == 0
    assert await sent(vpn) == [], KICKED
    await org.operator.report_lost("anna")
    assert await vpn.answer() == ["anna"], STAYED
    await approve(org)
    assert await sent(vpn) == ["ben", "carl"], STAYED
    assert org.node.state.count(HOLDS) == 0


async def test_undoing_the_change_cancels_them(org, vpn, apply):
    await apply("VNP")
    await sent(vpn)
    assert await org.command("site", "revert", "1", "--yes") == 0
    assert (await sent(vpn), await vpn.receipts(), org.node.state.count(HOLDS)) == ([], {}, 0), KICKED


@pytest.mark.parametrize("swept_max", [1, departures.SWEPT_MAX])
async def test_undoing_an_approved_change_cancels_what_has_no_other_cause(org, vpn, apply, monkeypatch, swept_max):
    await org.operator.report_lost("anna")
    await apply("VNP", "--yes")
    assert await vpn.answer("NO_ANSWER") == USERS
    await org.add("dora", group="VNP")
    await vpn.connect("dora")
    await org.operator.report_lost("ben")
    monkeypatch.setattr(departures, "SWEPT_MAX", swept_max)
    assert await org.command("site", "revert", "1", "--yes") == 0
    org.node.now_ms += 600_000
    assert sorted([name for _ in range(4) for name in await vpn.answer()]) == ["anna", "ben", "dora"], KICKED


async def test_a_user_who_returns_and_leaves_again_is_disconnected_again(org, vpn, apply):
    await apply("VNP", "--yes")
    assert await vpn.answer("REFUSED") == USERS
    await apply("VPN", "--yes")
    assert (await sent(vpn), await vpn.receipts()) == ([], {})
    await apply("VNP", "--yes")
    assert await sent(vpn) == USERS, STAYED


async def test_a_return_to_the_group_cancels_the_disconnect(org, gateways):
    await set_group(org, "ben", "Sales")
    assert await gateways.answer("NO_ANSWER") == ["ben"]
    await set_group(org, "ben", "VPN")
    assert (await gateways.receipts("ben"), await sent(gateways)) == ({}, []), KICKED


async def test_marking_a_member_of_a_directory_group_as_local_disconnects(org, gateways, directory):
    await org.add("carl")
    await directory.store_groups({"carl": ("remote",)}, ["remote"])
    await gateways.connect("carl")
    await org.operator.set_local("carl")
    assert await sent(gateways) == ["carl"], STAYED


async def test_yes_is_the_approval(vpn, apply):
    assert await apply("VNP", "--yes") == 0
    assert await vpn.answer() == USERS, STAYED


@pytest.mark.parametrize("limit", [0, 2])
async def test_a_terminal_asks_and_its_answer_is_the_approval(org, vpn, apply, monkeypatch, limit):
    await org.operator.set_settings(Settings(disconnects_max=limit))
    monkeypatch.setattr("sys.stdin", Mock(isatty=lambda: True, readline=iter("ny").__next__))
    assert (await apply("VNP"), await sent(vpn)) == (1, []), KICKED
    assert (await apply("VNP"), await vpn.answer()) == (0, USERS), STAYED


async def test_the_consoles_review_is_the_approval(org, vpn):
    console = await console_of(org, await operator_with_passkey(org))
    await console.permit_groups("vpn", ["local:Sales"], 1)
    assert await vpn.answer() == USERS, STAYED


@pytest.mark.parametrize(
    ("limit", "options", "waits"), [(2, (), True), (2, ("--yes",), False), (3, (), False), (0, (), False)]
)
async def test_an_import(org, vpn, tmp_path, capsys, limit, options, waits):
    await org.operator.set_settings(Settings(disconnects_max=limit))
    (file := tmp_path / "users.csv").write_text("user,group\n" + "".join(f"{each},Sales\n" for each in USERS))
    assert await org.command("user", "import", str(file), *options) == 0
    assert "3 disconnected" in "".join(capsys.readouterr())
    assert (await sent(vpn), "disconnects_wait" in problems(org)) == ([] if waits else USERS, waits)


async def test_disabling_never_waits(org, vpn, tmp_path):
    (file := tmp_path / "users.csv").write_text("user,group,enabled\n" + "".join(f"{e},Sales,no\n" for e in USERS))
    assert await org.command("user", "import", str(file)) == 0
    assert await vpn.answer() == USERS, STAYED
    assert (await sent(vpn), org.node.state.count(HOLDS)) == ([], 0)


async def test_a_slow_script_is_limited_too(org, vpn):
    await org.operator.set_settings(Settings(disconnects_max=1))
    for each in USERS:
        await org.operator.set_membership(each, "VPN", member=False)
        assert await sent(vpn) == [each] * (each == "anna"), KICKED
    await org.operator.set_membership("ben", "VPN", member=True)
    await approve(org)
    assert await sent(vpn) == ["carl"]
    org.node.now_ms += departures.PERIOD_MS
    await org.operator.set_membership("ben", "VPN", member=False)
    assert "ben" in await sent(vpn), STAYED


async def test_a_directory_has_the_same_limit(org, gateways, directory):
    await org.operator.set_settings(Settings(disconnects_max=2))
    await synchronize(directory, dict.fromkeys(directory.users[:3], ()), allowed=100)
    assert await sent(gateways) == [], KICKED
    await synchronize(directory, dict.fromkeys(directory.users[3:5], ()), allowed=0)
    assert await sent(gateways) == directory.users[3:5], STAYED


@pytest.mark.parametrize("is_approved", [False, True])
async def test_a_change_keeps_its_hold_or_its_approval_while_a_group_is_read(org, gateways, directory, is_approved):
    await org.operator.set_settings(Settings(disconnects_max=2))
    await gateways.permit("local:VPN", "directory:other")
    await org.operator.approve_revision((await org.operator.get_site()).revision - (not is_approved))
    assert await sent(gateways) == [], KICKED
    await directory.store_groups({}, ["remote", "other"])
    assert await sent(gateways) == directory.users * is_approved
