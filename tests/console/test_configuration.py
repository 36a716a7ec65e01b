"""Branding, further kinds of applications, tokens, deletion and roles in the console, with the real services."""

import pytest

from cluster.state.core.parts import content_of
from cluster.state.invariants import find_violations
from cluster.state.settings.declarations import OFFERED, Group
from cluster.state.site.records import LOGO, SECRETS
from connectors.look import LOGO_BYTES_MAX
from frontends.console.notices import DONE, WRONG
from frontends.site.reading import parse_site_file
from tests.support.console.desk import SITE, desk, fields_in, text_of
from tests.support.console.fake import MARKUP
from tests.support.owned import table_of
from tests.support.portal.visitor import alert
from tests.support.services.site import CSR
from tests.support.state.applications import PNG, TENANT
from tests.support.state.fixtures import reloaded
from tools.site import changes
from watchword import errors
from watchword.v1.administration_pb2 import ROLE_HELPDESK, ROLE_PROGRAM
from watchword.v1.people_pb2 import HeldLease
from watchword.v1.site_pb2 import ChangeBrandingRequest

__all__ = ["desk"]

EDIT, URL = "/application/edit", "https://wiki.example.org/back"
SEED = "3132333435363738393031323334353637383930"
FURTHER = f"""
[organization]
logo = "secret:{LOGO}"
help_url = "https://help.example.org"

[directory]
servers = ["ldaps://dc1.corp.example"]
base = "DC=corp"
bind_name = "watchword"
password = "secret:directory"

[applications.gateway]
kind = "saml"
acs_urls = ["{URL}"]
entity_ids = ["gateway"]
first_factor = "directory"
groups = ["directory:Admins"]
"""


async def upload(desk, path, page=None, **fields):
    given = (fields_in(page, path) if page else {}) | fields
    files = {name: ("file", each) if isinstance(each, bytes) else (None, each.encode()) for name, each in given.items()}
    return await desk.browser.post(f"/console{path}", files=files)


async def test_a_program_has_a_page_with_its_credentials_and_its_permitted_groups(desk):
    await changes.activate(desk.operator, f'{SITE}[applications.shop]\nkind = "program"\n', 1)
    assert "watchword application add NAME --program" in text_of(await desk.get("/applications/add"))
    assert "Your own program" in text_of(await desk.get("/applications"))
    assert "no valid certificate or API key" in text_of(await desk.get("/application?name=shop"))
    await desk.operator.add_client("shop-1", [ROLE_PROGRAM], CSR, application="shop")
    await desk.operator.add_api_key("shop-2", [ROLE_PROGRAM], lifetime_ms=10**10, application="shop")
    page = text_of(await desk.get("/application?name=shop"))
    for words in ("shop-1 Certificate", "shop-2 API key", "only codes work", "Limit to permitted groups"):
        assert words in page
    assert "Only for shop" in text_of(await desk.get("/staff"))
    await add(desk, "radius", name="VPN", id="other", peers="192.0.2.77")
    assert not any(each.revoked_ms for each in await desk.operator.list_api_keys()), "another change keeps them"


async def test_staff_find_and_help_a_programs_own_user(desk):
    await changes.activate(desk.operator, SITE + table_of("shop"), 1)
    for name in ("Ann", "ann"):
        await desk.operator.add_user(f"APP:shop:{name}")
    page = await desk.get("/application?name=shop")
    assert "permitted groups" not in text_of(page).lower()
    assert 'href="/console/people?text=APP%3Ashop%3A"' in page.text
    assert "APP:shop:Ann" in text_of(await desk.get("/people?text=APP%3Ashop%3A"))
    assert "APP:shop" not in text_of(await desk.get("/people"))
    text = text_of(await desk.get("/person?user=APP%3Ashop%3AAnn"))
    assert "belongs to the program shop" in text
    assert [words for words in ("setup link", "Add to group", "Ask an operator", "local user") if words in text] == []


async def with_directory(desk):
    for name in (LOGO, "directory"):
        await desk.operator.set_secret(name, PNG + name.encode(), 0)
    await changes.activate(desk.operator, SITE + FURTHER, 1)
    desk.cluster.node.now_ms += 1_000


async def add(desk, kind, **fields):
    return await desk.send(await desk.get(f"{EDIT}?kind={kind}"), EDIT, **fields)


async def test_an_applications_page_has_its_guides_and_its_certificate(desk):
    await with_directory(desk)
    assert "/console/manual/docs/gateways/openvpn.md" in (await desk.get("/application?name=campus")).text
    page = (await desk.get("/application?name=gateway")).text
    assert ("gateways/cisco-saml.md" in page, "/application/certificate?name=gateway" in page) == (True, True)
    file = await desk.get("/application/certificate?name=gateway")
    assert file.text == (await desk.operator.get_saml_certificates("gateway"))[0].pem
    assert file.headers["content-disposition"] == 'attachment; filename="gateway.pem"'
    for query in ("name=gateway&next=1", "name=campus", ""):
        assert (await desk.get(f"/application/certificate?{query}")).status_code == 404


async def test_a_logo_that_is_far_too_large_is_explained_without_a_script_too(desk):
    form = await desk.get("/branding")
    assert f'data-bytes-max="{LOGO_BYTES_MAX}"' in form.text
    assert "choose a smaller file" in (await upload(desk, "/branding", form, logo=bytes(1 << 20))).text


async def test_branding_is_previewed_and_names_the_issuer(desk):
    form, logo = await desk.get("/branding"), PNG.ljust(LOGO_BYTES_MAX)
    for wrong in ({"logo": b"<svg ></svg>"}, {"logo": logo + b"x"}, {"accent_color": "#ffee00"}, {"issuer": "a:b"}):
        assert alert(await upload(desk, "/branding", form, save="1", **wrong)) == WRONG["not_saved"]
    with pytest.raises(errors.InvalidArgument, match="dark enough"):
        await desk.operator.change_branding(ChangeBrandingRequest(replaces=1, accent_color="#ffee00", issuer="A"))
    typed = {"name": "Müller: Bau", "contact": MARKUP, "accent_color": "#7a1f5c"}
    preview = await upload(desk, "/branding", form, logo=logo, logo_has_name="on", **typed)
    assert ('alt="Müller: Bau"></p>' in preview.text, "<script>alert" in preview.text) == (True, False)
    assert (await desk.operator.get_site()).revision == 1
    for _ in range(2):
        assert alert(await upload(desk, "/branding", preview, save="1", **typed)) == DONE["branding_saved"]
    site, state = await desk.operator.get_site(), desk.cluster.node.state
    assert parse_site_file(site.file)["organization"] == typed | {"logo": f"secret:{LOGO}", "logo_has_name": True}
    assert content_of(state, state.read(SECRETS, LOGO.encode()).parts) == logo
    assert (site.revision, state.settings.issuer) == (2, "Müller Bau")


async def test_the_last_revision_of_a_certificate_is_restored_after_every_kind_of_change(desk):
    def values():
        return {key: content_of(state, state.read(SECRETS, key).parts) for key in state.keys(SECRETS)}

    await with_directory(desk)
    state = desk.cluster.node.state
    file, before = (await desk.operator.get_site()).file, values()
    for fields in ({"logo": PNG}, {"remove_logo": "on"}):
        await upload(desk, "/branding", await desk.get("/branding"), save="1", name="Other", **fields)
    assert "/entra/.well-known" in (await add(desk, "entra", name="M365", peers=TENANT, application_id=TENANT)).text
    assert "CN=nas" in (await add(desk, "ldap", name="Büro NAS", peers="192.0.2.7", service_accounts="CN=nas")).text
    await add(desk, "oidc", name="Team Wiki", peers=URL, groups="local:vpn")
    await desk.send(await desk.get(f"{EDIT}?name=gateway"), EDIT, name="Gateway", entity_ids="gateway")
    assert await desk.cluster.role("helpdesk").list_applications() == {
        "buro-nas": "Büro NAS",
        "campus": "campus",
        "gateway": "Gateway",
        "m365": "M365",
        "team-wiki": "Team Wiki",
    }
    assert (await desk.operator.get_site()).revision == 8
    preview = await upload(desk, "/tokens/import", file=f"serial,secret\nA1,{SEED}\n".encode())
    assert "1 of 1" in (await upload(desk, "/tokens/import", preview)).text
    assert alert(await desk.post("/person/delete", user="anna", confirmation="anna")) == DONE["user_deleted"]
    connector = desk.cluster.role("connector")
    lease = await connector.acquire_lease("directory", 60)
    await connector.put_connector(HeldLease(name="directory", epoch=lease.epoch), b"")
    assert "Synchronization requested" in (await desk.send(await desk.get("/directory"), "/directory/sync")).text
    desk.cluster.node.now_ms += 3_600_000
    assert await desk.cluster.command("site", "revert", "2") == 0, "it can't be undone"
    assert (await desk.operator.get_site()).file == file
    assert before.items() <= values().items(), "it can't be undone"
    assert list(find_violations(reloaded(state))) == []


async def test_refusals_of_the_cluster_are_shown_at_their_fields(desk):
    await with_directory(desk)
    page = await add(desk, "ldap", name="NAS", peers="192.0.2.7", service_accounts="CORP\\Anna")
    assert 'id="service_accounts-objection"' in page.text
    assert 'id="metadata-objection"' in (await add(desk, "saml", name="a", metadata="https://127.0.0.1/metadata")).text
    await desk.send(await desk.get(f"{EDIT}?name=gateway"), EDIT, entity_ids="gateway", groups="")
    for name in ("ADMINS", "Ärzte"):  # otherwise the console would refuse them as unknown
        assert await desk.cluster.command("group", "add", name, "anna") == 0
    for groups in ("local:ADMINS", "local:Ärzte\ndirectory:ärzte"):
        page = await desk.send(await desk.get(f"{EDIT}?name=gateway"), EDIT, entity_ids="gateway", groups=groups)
        assert 'id="groups-objection"' in page.text, "a local group could pose as the directory's"
    assert (await desk.operator.get_site()).revision == 3


async def test_tokens_are_imported_after_a_preview_that_has_no_secret(desk):
    path, file = (
        "/tokens/import",
        f"serial,secret,user\nA1,{SEED},anna\nA2,{SEED[::-1]},\nA3,{'ab' + SEED[2:]},nobody\n",
    )
    preview = await upload(desk, path, file=file.encode(), type="hotp")
    assert [each in text_of(preview) for each in ("added 2", "Rows with errors: 1")] == [True, True], text_of(preview)[
        300:
    ]
    assert SEED not in preview.text
    assert not (await desk.operator.list_unassigned_tokens()).tokens
    assert alert(await upload(desk, path, preview, plan="another")) == WRONG["changed_meanwhile"]
    assert alert(await upload(desk, path, preview, upload="AAAA")) == WRONG["upload_over"]
    assert "Rows imported: 2 of 3" in (await upload(desk, path, preview)).text
    assert (await desk.cluster.frontend.verify("anna", "755224")).accepted
    of_staff = f"serial,secret,user\nB1,{SEED},olga\n".encode()
    assert "staff member" in text_of(await upload(desk, path, file=of_staff)), "it is that row's error"
    assert alert(await upload(desk, path, file=b"%PDF-1.7")) == WRONG["tokens_refused"]
    desk.cluster.node.now_ms += 11 * 60_000
    assert alert(await upload(desk, path, preview)) == WRONG["passkey_needed"]


async def test_staff_are_listed_and_cannot_be_deleted(desk):
    assert "Delete…" in (await desk.get("/person?user=anna")).text
    assert alert(await desk.post("/person/delete", user="anna", confirmation="ann")) == WRONG["other_name"]
    await desk.operator.set_user_role("anna", ROLE_HELPDESK, scope=["local:Berlin"])
    assert "Delete…" not in (await desk.get("/person?user=anna")).text
    assert alert(await desk.post("/person/delete", user="anna", confirmation="anna")) == WRONG["certificate_needed"]
    assert await desk.cluster.command("api-key", "add", "tickets", "--role", "helpdesk") == 0
    page = text_of(await desk.get("/staff"))
    assert [each in page for each in ("Only for local:Berlin", "tickets", "All networks")] == [True] * 3


async def test_every_setting_is_explained_on_the_page_of_its_group(desk):
    pages = {group: text_of(await desk.get(f"/settings?group={group.name.lower()}")) for group in Group}
    for each in OFFERED.values():
        assert [group for group, page in pages.items() if each.hint in page] == [each.group]


async def test_rules_show_the_typed_name_and_store_the_id(desk):
    async def saved(path, applications):
        preview = await desk.send(
            await desk.get(path), "/rules/edit", name=path, applications=applications, action="deny"
        )
        assert "Applications: Wiki, Team" in text_of(await desk.send(preview, "/rules/save"))
        return parse_site_file((await desk.operator.get_rules()).file)["rules"][-1]["applications"]

    await add(desk, "oidc", name="Wiki, Team", peers=URL)
    await desk.cluster.frontend.verify("nobody", "000000", application="Other")  # this makes it a known application
    assert await saved("/rules/edit", "wiki, team\nOther") == ["wiki-team", "Other"]
    assert ">Wiki, Team\nOther</textarea>" in (await desk.get("/rules/edit?rule=1")).text
    assert "Access is denied." in (await desk.get("/rules/explain?user=anna&application=Wiki, Team")).text
    await add(desk, "plugin", name="Other", id="pcs", peers="10.0.0.1")
    assert await saved("/rules/edit?rule=1", "Wiki, Team\nOther") == ["wiki-team", "Other"], "the rule was changed"


async def test_the_directory_email_and_applications_show_their_configuration(desk):
    await with_directory(desk)
    further = f"""
        [mail]
        sender = "mfa@example.org"
        server = {{ host = "smtp.example.org", user = "mailer", password = "secret:smtp" }}
        [directories.east]
        kind = "active-directory"
        servers = ["ldaps://dc1.east.example"]
        base = "DC=east"
        bind_name = "reader@east.example"
        password = "secret:east"
        check_passwords = false
        items = [{{ name = "Staff", groups = ['{MARKUP.replace("'", "")}'] }}]
    """
    for name in ("smtp", "east"):
        await desk.operator.set_secret(name, b"a password that no page shows", 0)
    await changes.activate(desk.operator, SITE + FURTHER + further, 2)
    expected = {
        "/directory": ("Servers ldaps://dc1.corp.example", "Account watchword", 'password = "secret:directory"'),
        "/directory?name=directory-east": ("dc1.east.example", f"Users selected by “Staff” {MARKUP[:4]}"),
        "/mail": ("Servers smtp.example.org", "Sender mfa@example.org", 'password = "secret:smtp"'),
        "/application?name=gateway": (f"{URL} To change this, use the command line: watchword site edit", "kind ="),
    }
    for path, parts in expected.items():
        text = text_of(await desk.get(path))
        assert [each for each in parts if each not in text] == [], text
        assert "no page shows" not in text
    await desk.operator.set_user_role("olga", ROLE_HELPDESK)
    await desk.post("/passkey", passkey=await desk.cluster.signed(desk.passkey, "console"))
    for path in ("/directory", "/mail"):
        page = await desk.get(path)
        assert (page.status_code, "example" in text_of(page)) == (200, False)


async def test_a_bypass_code_is_revoked_on_the_users_page(desk):
    code = (await desk.operator.issue_bypass("anna", "ticket 17", seconds=3600)).passcode
    assert 'value="revoke-bypass"' in (await desk.get("/person?user=anna")).text
    page = await desk.post("/person/do", user="anna", do="revoke-bypass")
    assert (alert(page), "revoke-bypass" in page.text) == (DONE["bypass_revoked"], False)
    assert [each.user_id for each in desk.cluster.node.recorded if each.kind == "bypass_revoked"] == ["anna"]
    assert not (await desk.cluster.frontend.verify("anna", code)).accepted
