"""What the nodes let a console write of the branding, and of applications with details."""

from hashlib import sha256
from random import Random

import msgspec

from cluster.state.core.records import Role
from cluster.state.core.results import Code
from cluster.state.rules.commands import PutRulesPart
from cluster.state.site import branding, revisions, upgrades
from cluster.state.site.applications import index_of
from cluster.state.site.commands import AddWithSessions, ChangeBranding
from cluster.state.site.declarations import ENTRA_NAME
from cluster.state.site.records import LOGO, Application, Branding, Details, options_of, saml_key_of
from connectors.look import LOGO_BYTES_MAX
from frontends.entra.options import EntraOptions
from frontends.site.reading import parse_site_file
from tests.support.state.accounts import CLIENTS, person
from tests.support.state.applications import FILE, INVALID, PNG, TENANT, VPN, WIKI, Desk

ENTRA, NAS = Application("entra", (TENANT,)), Application("ldap", ("192.0.2.7",))
SAML = Application("saml", WIKI.peers, checks_passwords=True)
BRANDED = FILE.replace(
    b"[applications.paris]",
    b'[portal]\n[organization]\nlogo = "secret:own"\nhelp_url = "tel:1234"\n\n[applications.paris]',
)
TEXTS = ('a" b="c', "CORP\\new", "Müller 🔑", ".a" * 30, "# [web]", "a\u00a0b", "Ã¼")
REDIRECTED = "its sign-ins were redirected"


def brand(desk, logo=None, further=(), **fields):
    """Returns "ok", or why the change was refused. An empty logo removes the present one."""
    if logo:
        desk.ok(PutRulesPart(logo), client=person("olga"))
    parts = None if logo is None else tuple(sha256(each).digest() for each in (logo, *further) if each)
    command = ChangeBranding(revisions.head_of(desk.state).revision, Branding(**fields), "Issuer", parts)
    result = desk.run(command, client=person("olga"))
    return "ok" if result.code is Code.OK else result.field


def test_any_order_of_changes_gives_what_a_certificate_would_have_stored():
    for seed, file in enumerate((FILE, BRANDED)):
        desk, random, expected = Desk(file).sign_in(), Random(seed), parse_site_file(file)
        changes = [
            ("berlin", VPN, Details(display_name=TEXTS[0])),
            ("nas", NAS, Details(display_name=TEXTS[1], service_accounts=TEXTS)),
            ("m365", ENTRA, Details(display_name=TEXTS[2], application_id=TENANT)),
            ("wiki", WIKI, Details(display_name=TEXTS[3], groups=tuple(f"local:{each}" for each in TEXTS))),
            ("gateway", SAML, Details((".",) * 32, groups=("directory:VPN",))),
        ]
        for (name, application, details), logo in zip(
            random.sample(changes, 5), (None, PNG, b"", PNG, None), strict=True
        ):
            text = random.choice(TEXTS)
            assert brand(desk, logo, name=text) == desk.change(name, application, details=details) == "ok"
            expected["applications"][name] = options_of(name, application, details)
            desk.check()
        expected["applications"]["wiki"]["token_lifetime_s"] = 3600
        expected["applications"]["berlin"]["password"] = "passcode"
        expected["organization"] = expected.get("organization", {}) | {"name": text, "logo": f"secret:{LOGO}"}
        assert parse_site_file(desk.file) == expected
        assert desk.change("berlin", VPN, details=Details()) == desk.change("berlin", VPN) == "ok"
        assert desk.change("wiki", None) == desk.change("nas", None) == "ok"
        desk.check()


def test_only_a_new_application_gets_single_sign_on_and_later_changes_keep_it():
    def add(name, application, details, slo_url=""):
        values = {each: desk.draw(16) for each in (name, saml_key_of(name), *index_of(desk.state).uses)}
        revision = revisions.head_of(desk.state).revision
        command = AddWithSessions(revision, name, application, details=details, single_sign_on=True, slo_url=slo_url)
        return desk.run(command, client=person("olga"), generated=msgspec.msgpack.encode(values)).field

    desk, wiki, named = Desk().sign_in(), Application("oidc", WIKI.peers, True), Details(display_name="Wiki")
    assert desk.change("old", wiki, details=Details()) == "ok"
    assert (add("old", wiki, Details()), add("wiki", WIKI, Details())) == ("application_conflict", "single_sign_on")
    injected = 'https://a.example/"\npasswordless = true #'
    assert add("intranet", SAML, Details(("urn:intranet",)), injected) == "slo_url", "it was stored"
    assert add("wiki", wiki, Details(), "https://a.example/slo") == "slo_url", "it was stored"
    assert not add("wiki", wiki, Details()) + add("intranet", SAML, Details(("urn:intranet",)))
    assert (desk.change("wiki", wiki, details=named), desk.change("wiki", WIKI, details=named)) == (
        "ok",
        "application_fixed",
    )
    shared = {name for name, each in parse_site_file(desk.file)["applications"].items() if each.get("single_sign_on")}
    assert shared == {"wiki", "intranet"}
    desk.check()


def test_branding_takes_only_text_colors_and_raster_images(monkeypatch):
    desk = Desk().sign_in()
    assert brand(desk, b"<svg ></svg>") == "logo", "it was stored"
    assert brand(desk, PNG, [b"the value of directory"]) == "part_missing", "it was stored"
    assert brand(desk, PNG.ljust(48_000), [PNG.ljust(48_000)] * 5) == "logo", "it was stored"
    assert brand(desk, accent_color="#000000;x") == "accent_color", "it was stored"
    assert {brand(desk, name=each) for each in ("a\nb", "a" * 101, ".a" * 40, "file:a\\b")} == {"name"}, "it was stored"
    desk.set_secret(LOGO, b"a password")
    assert brand(desk, PNG) == "branding_fixed", "it was stored"
    monkeypatch.setattr(upgrades, "list_outdated_machines", lambda *_: ["vpn-2"])
    assert brand(desk, logo_has_name=True) == "machine_outdated", "it was stored"
    assert brand(Desk(b'organization.name = "A"\n').sign_in()) == "branding_fixed", "it was stored"


def test_a_console_changes_no_return_url_or_tenant_and_destroys_no_saml_key():
    desk, other = Desk().sign_in(), ("https://other.example.org",)
    for each, peers in ((WIKI, other), (SAML, SAML.peers + other), (ENTRA, (TENANT.replace("7", "8"),))):
        name, details = each.kind, Details(("a",) if each is SAML else ())
        assert desk.change(name, each, details=details) == "ok"
        moved = msgspec.structs.replace(each, peers=peers)
        assert desk.change(name, moved, details=details) == "certificate_needed", REDIRECTED
        assert desk.change(name, moved, details=details, by=CLIENTS[Role.OPERATOR]) == "ok"
        assert desk.change(name, None) == ("ok" if each is WIKI else "certificate_needed"), REDIRECTED
        assert desk.change(name, each, details=details) != "ok", REDIRECTED
    assert desk.change("second", ENTRA, details=Details()) == "application_fixed", REDIRECTED


def test_a_console_takes_over_no_name_account_or_address():
    fixed = b'[applications.old]\nkind = "ldap"\naddresses = ["10.0.0.0/8"]\nservice_accounts = ["a"]\n'
    desk, taken = Desk(FILE + fixed).sign_in(), "it was taken"
    assert desk.change("wiki", WIKI, details=Details(display_name="Docs")) == "ok"
    for name in ("Portal", "wlan", "Berlin", "DOCS"):
        assert desk.change("vpn", VPN, details=Details(display_name=name)) == "application_conflict", taken
    assert desk.change("docs", VPN) == "application_conflict", taken
    assert desk.change("nas", Application("ldap", ("10.0.0.1",)), details=Details()) == "application_conflict", taken
    assert desk.change("nas", NAS, details=Details(service_accounts=("CORP\\Hans",))) == "service_account_is_user", (
        taken
    )
    assert desk.change("vpn", VPN, details=Details(groups=("local:a",))) == "groups", INVALID


def test_an_entity_id_that_looks_like_a_path_is_refused():
    desk = Desk().sign_in()
    answer = desk.change("gateway", SAML, details=Details(("file:a\\b",)))
    desk.check()
    assert answer == "entity_ids", INVALID


def test_the_cluster_and_the_programs_agree():
    assert (LOGO_BYTES_MAX, EntraOptions(TENANT, "a", ()).application) == (branding.LOGO_BYTES_MAX, ENTRA_NAME)
