"""The console's reviews name weaker methods, offer their full lists, and precede a change to an application."""

from tests.support.console.desk import Desk, desk, fields_in, text_of
from tests.support.rules.examples import rule
from tools.site import changes

__all__ = ["desk"]  # fixtures

GROUPS = "/application/groups"
GAIN = "This change lets users in more easily."
DIRECTORY = """[directory]
kind = "ldap"
servers = ["ldaps://dc.example.org"]
base = "dc=example,dc=org"
bind_name = "cn=reader,dc=example,dc=org"
password = "secret:reader"
[[directory.items]]
name = "all"
base = "dc=example,dc=org"
"""


async def add_vpn(desk: Desk) -> None:
    await desk.cluster.add("bert", group="Sales")
    form = await desk.get("/application/edit?kind=radius")
    await desk.send(form, "/application/edit", name="Office VPN", id="vpn", peers="192.0.2.1")


async def test_a_removed_rule_for_passkeys_is_a_gain_with_a_full_list(desk: Desk) -> None:
    await desk.cluster.apply(rule('applications = ["wiki"]', 'groups = ["vpn"]', 'methods = ["passkey", "app"]'))
    preview = await desk.send(await desk.get("/rules/edit?rule=1"), "/rules/edit", remove="1")
    assert "wiki May use weaker methods Code" in text_of(preview)
    assert GAIN in text_of(preview)
    listed = await desk.post("/rules/affected", **fields_in(preview, "/rules/save"))
    assert "wiki,anna,gain,weaker_methods,code call text recovery-code bypass,no,no,no,\r\n" in listed.text
    assert listed.headers["content-disposition"].startswith("attachment")
    assert (await desk.operator.get_rules()).revision == 1, "a download saves nothing"


async def test_the_same_effect_in_several_applications_is_one_row(desk: Desk) -> None:
    await add_vpn(desk)
    await desk.cluster.apply(rule('users = ["bert"]', 'action = "deny"'))
    preview = await desk.send(await desk.get("/rules/edit?rule=1"), "/rules/edit", remove="1")
    assert "campus , Office VPN , Other applications Gain access 1 bert" in text_of(preview)


async def test_a_loss_has_a_full_list_and_no_warning_of_a_gain(desk: Desk) -> None:
    await add_vpn(desk)
    preview = await desk.post(GROUPS, name="vpn", groups="VPN")
    assert GAIN not in text_of(preview)
    listed = await desk.post(f"{GROUPS}/affected", **fields_in(preview, f"{GROUPS}/save"))
    assert [each.split(",")[1] for each in listed.text.splitlines()[1:]] == ["bert", "olga"]


async def test_a_change_to_an_application_is_confirmed_if_somebody_gains(desk: Desk) -> None:
    async def password() -> str:
        return (await desk.applications())["vpn"].get("password", "passcode")

    present = await desk.operator.get_site()
    await changes.store_secret(desk.operator, "reader", b"password")
    await changes.activate(desk.operator, present.file.decode() + DIRECTORY, present.revision)
    await add_vpn(desk)
    await desk.cluster.apply(rule('users = ["bert"]', 'action = "skip"'))
    path, same = "/application/edit", {"name": "Office VPN", "peers": "192.0.2.1"}
    preview = await desk.send(await desk.get(f"{path}?name=vpn"), path, password="ldap", **same)
    assert await password() == "passcode", "the change was made without a question"
    assert "Office VPN No longer need a second factor 1 bert" in text_of(preview)
    assert "vpn,bert,gain,exemption" in (await desk.post(f"{path}?download=1", **fields_in(preview, path))).text
    assert await password() == "passcode"
    await desk.send(preview, path)
    assert await password() == "ldap"
    preview = await desk.send(await desk.get(f"{path}?name=vpn"), path, password="passcode", **same)
    assert "Office VPN Watchword no longer checks the password" in text_of(preview)
