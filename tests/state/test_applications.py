"""The console changes applications: what it may write, and that the result is what `site apply` would have stored."""

from unittest.mock import patch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.state.core.results import Code
from cluster.state.rules.commands import PutRulesPart
from cluster.state.rules.revisions import CONSOLE_UPLOADS_MAX
from cluster.state.site import applications, peers
from cluster.state.site.commands import ActivateSite, PutPart, SetSecret
from cluster.state.site.records import NEEDS, Application, options_of
from cluster.state.staff.commands import OpenConsoleByCode
from cluster.state.staff.records import PROOF_MS
from frontends.site.reading import parse_site_file
from frontends.web_applications import is_return_url
from tests.support.state.accounts import CONSOLE, person
from tests.support.state.applications import FILE, INVALID, VPN, WIKI, Desk
from tests.support.state.site import Site


def test_an_operator_adds_changes_and_removes_applications() -> None:
    desk = Desk().sign_in()
    assert desk.change("vpn", Application("radius", ("203.0.113.1",), checks_passwords=True)) == "ok"
    assert desk.file.startswith(FILE)
    assert "directory" in desk.state.read(NEEDS, b"radius").secrets
    assert desk.change("wiki", WIKI) == "ok"
    desk.check()
    assert desk.change("berlin", Application("radius", ("192.0.2.9",))) == "ok"
    assert b'# The gateway in Berlin\n[applications.berlin]\nkind = "radius"\naddresses = ["192.0.2.9"]' in desk.file
    assert desk.secret("berlin") == b"the value of berlin"
    assert desk.change("berlin", Application("radius", ("192.0.2.9",)), new_secret=True) == "ok"
    assert desk.secret("berlin") != b"the value of berlin"
    assert [desk.change(name, None) for name in ("berlin", "vpn", "wiki")] == ["ok"] * 3
    assert b"Berlin" not in desk.file
    assert b"# It stays open when we are down." in desk.file
    assert desk.secret("berlin") is None
    assert "directory" not in desk.state.read(NEEDS, b"radius").secrets
    desk.check()
    assert Site.activate(desk).code is Code.OK  # until a certificate writes a revision, the value is kept for a revert
    assert not desk.stores(b"the value of berlin")


def test_only_an_operator_with_a_recent_passkey_changes_applications() -> None:
    desk = Desk()
    assert desk.change("vpn", VPN, by=CONSOLE) != "ok", "the console's certificate was enough"
    assert desk.change("vpn", VPN) != "ok"
    desk.ok(OpenConsoleByCode("olga", desk.code("olga")), client=CONSOLE)
    assert desk.change("vpn", VPN) == "passkey_needed", "a code was enough"
    assert desk.sign_in("hans").change("vpn", VPN, by=person("hans")) != "ok", "the helpdesk was allowed"
    desk.sign_in().pass_time(PROOF_MS // 1000 + 1)
    assert desk.change("vpn", VPN) == "passkey_needed", "an old passkey was enough"
    assert desk.sign_in().change("vpn", VPN) == "ok"


@pytest.mark.parametrize("command", [PutPart(b"x"), ActivateSite(1, (), ()), SetSecret("berlin", (), 1)])
def test_a_passkey_does_not_open_the_rest_of_the_site(command) -> None:
    assert Desk().sign_in().run(command, client=person("olga")).code is Code.PERMISSION_DENIED


def test_an_application_with_other_options_is_not_taken_over() -> None:
    desk = Desk().sign_in()
    assert desk.change("campus", None) == "application_fixed", "it was removed"
    assert desk.change("campus", VPN, new_secret=True) == "application_conflict"
    assert desk.change("wlan", VPN) == desk.change("portal", VPN) == "application_conflict", "its name was taken"
    for name in ("vpn", "berlin"):
        for address in ("198.51.100.7", "198.51.100.0/24"):
            assert desk.change(name, Application("radius", (address,))) == "application_conflict", (
                "its address was taken"
            )
        assert desk.change(name, Application("radius", ("::ffff:c633:6407",))) == "peers", "its address was mapped"
    assert desk.file == FILE


def test_an_application_gets_no_other_secret() -> None:
    desk = Desk().sign_in()
    assert desk.change("spare", VPN) == "application_conflict", "a stored secret was replaced"
    assert desk.change("watchword.entra-key", VPN) == "name", "a key's name was taken"
    assert desk.change("directory", VPN) == "application_conflict"
    assert desk.secret("directory") == b"the value of directory"


def test_a_password_is_sent_only_where_it_was_stored_for() -> None:
    mail = (
        b'[mail]\nsender = "a@example.org"\n[mail.server]\nhost = "smtp"\nuser = "a"\npassword = "secret:directory"\n'
    )
    desk = Desk(FILE + mail).sign_in()
    wanted = Application("radius", VPN.peers, checks_passwords=True)
    assert desk.change("vpn", wanted) == "secret_has_other_use", "the password went elsewhere"


def test_only_what_the_site_offers_is_added() -> None:
    desk = Desk(b"").sign_in()
    refused = WIKI, Application("entra", ("tenant",)), Application("radius", VPN.peers, checks_passwords=True)
    assert {desk.change("new", each) for each in refused} == {"application_fixed"}, "it was not offered"
    assert desk.change("new", VPN) == "ok"
    desk.check()
    assert Desk().sign_in().change("berlin", WIKI) == "application_fixed", "its kind was changed"


def test_the_second_of_two_operators_is_told() -> None:
    desk = Desk().sign_in()
    assert desk.change("wiki", WIKI) == "ok"
    assert desk.change("vpn", VPN, replaces=1) == "site_changed", "a change was overwritten"


@pytest.mark.parametrize(
    "file",
    [
        b'applications = { a = { kind = "radius", addresses = ["192.0.2.1"], secret = "secret:a" } }\n',
        b'[organization]\nname = """\n[applications.paris]\n"""\n'
        + FILE.replace(b"[applications.paris]", b'["applications".paris]'),
    ],
)
def test_a_file_that_cannot_be_edited_safely_is_left_to_certificates(file) -> None:
    assert Desk(file).sign_in().change("paris", VPN) == "application_fixed", "the file was edited"


def test_a_redirect_uri_stays_a_value() -> None:
    desk = Desk().sign_in()
    for uri in ('https://a.example/"],password_checked=true,x=["', "https://a.example/\n[radius]"):
        assert desk.change("wiki", Application("oidc", (uri,))) == "peers", "any text was stored"
    wrapped = "https://eur01.safelinks.protection.outlook.com/?url=https%3A%2F%2Fb.example&data=1"
    uris = (wrapped, "https://a.example/?a=[c](d)", "http://127.0.0.1:8080/{`}")
    assert desk.change("wiki", Application("oidc", uris)) == "ok"
    assert parse_site_file(desk.file)["applications"]["wiki"]["redirect_uris"] == list(uris), "a value was changed"


def test_no_change_makes_the_site_invalid() -> None:
    desk = Desk().sign_in()
    uris = ["x", "http://a.example/", "https://a.example:65536", "https://a.example/#x", "https://a" + ".a" * 32]
    for listed in (*([each] for each in uris), [f"https://a.example/{number}" for number in range(33)]):
        assert desk.change("wiki", Application("oidc", tuple(listed))) == "peers", INVALID
    for name in ("vpn", "berlin"):
        assert desk.change(name, Application("radius", ("192.0.2.1", "192.0.2.1/32"))) == "peers", INVALID
        assert desk.change(name, Application("radius", ("192.0.2.2/32",))) == "application_conflict", INVALID
    assert desk.file == FILE


def test_passwords_are_offered_only_if_the_directory_can_check_them() -> None:
    desk = Desk(FILE.replace(b'base = "DC=corp"\n', b"")).sign_in()
    assert desk.change("vpn", Application("radius", VPN.peers, checks_passwords=True)) == "application_fixed", INVALID


def test_the_site_stays_within_its_limits() -> None:
    with patch.object(applications, "APPLICATIONS_MAX", 3):  # one of the three is not editable
        assert Desk().sign_in().change("vpn", VPN) == "application_fixed", INVALID
    desk = Desk(FILE + b"#" * applications.FILE_BYTES_MAX).sign_in()
    assert (desk.change("vpn", VPN), desk.change("berlin", None)) == ("application_fixed", "ok"), INVALID


@settings(max_examples=30, deadline=None)
@given(st.from_regex(peers._URI, fullmatch=True))
def test_the_oidc_service_takes_every_uri_that_the_cluster_takes(uri) -> None:
    assert is_return_url(uri, is_posted=True) or not peers.has_plain_peers(Application("oidc", (uri,)))


NAMES = st.sampled_from(["berlin", "paris", "a.b", "wiki"])
APPLICATIONS = st.one_of(
    st.none(),
    st.builds(
        Application, st.just("radius"), st.tuples(st.ip_addresses(network="192.0.2.0/30").map(str)), st.booleans()
    ),
    st.builds(Application, st.just("plugin"), st.just(("192.0.2.0/24", "2001:db8::1"))),
    st.builds(
        Application, st.just("oidc"), st.tuples(st.from_regex(r"https://a\.example/[!-~]{0,20}", fullmatch=True))
    ),
)


@settings(max_examples=15, deadline=None)
@given(st.lists(st.tuples(NAMES, APPLICATIONS), max_size=8))
def test_the_file_has_exactly_the_changes(changes) -> None:
    desk, expected = Desk().sign_in(), parse_site_file(FILE)
    for name, application in changes:
        if desk.change(name, application) == "ok":
            before = expected["applications"].pop(name, None)
            expected["applications"] |= {name: options_of(name, application)} if application else {}
            if application and application.kind == "radius" and (before is None or "method_in_password" in before):
                expected["applications"][name]["method_in_password"] = True
            if application and application.kind == "radius":
                expected["applications"][name].setdefault("password", "passcode")
            if application and application.kind == "oidc":
                expected["applications"][name]["token_lifetime_s"] = 3600
    assert parse_site_file(desk.file) == expected
    desk.check()


def test_only_new_gateways_take_a_method_in_the_password() -> None:
    desk = Desk(FILE + b"method_in_password=true  # by hand\n").sign_in()
    for name, address in (("vpn", "203.0.113.1"), ("vpn", "203.0.113.2"), ("berlin", "192.0.2.9")):
        assert desk.change(name, Application("radius", (address,))) == "ok"
    assert desk.change("paris", VPN) != "ok", "the change would have lost the option"
    found = parse_site_file(desk.file)["applications"]
    assert [name for name, each in found.items() if each.get("method_in_password")] == ["paris", "vpn"]
    desk.check()


def test_a_console_cannot_fill_the_space_that_other_changes_need() -> None:
    desk = Desk().sign_in()
    parts = [PutRulesPart(b"%d" % number) for number in range(CONSOLE_UPLOADS_MAX + 1)]
    assert [desk.run(each, client=person("olga")).field for each in parts][-2:] == ["", "site_full"], "it was stored"
    desk.ok(parts[-1])
