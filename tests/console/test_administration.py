"""The pages for applications, rules, imports and callers, in this process, with the cluster's real services."""

import re

import pytest

from cluster.services.site.offsite import OffsiteCopies
from frontends.console.notices import DONE, WRONG
from frontends.console.user_import import FILE_BYTES_MAX
from frontends.site.reading import parse_site_file
from tests.support.console.desk import RULES, SITE, Desk, desk, fields_in, text_of
from tests.support.console.fake import MARKUP
from tests.support.portal.visitor import alert, title
from tests.support.rules.organization import PHONE
from tests.support.services.direct_node import DirectNode
from tools.site import changes
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import settings_pb2
from watchword.v1.administration_pb2 import TOKEN_STATE_ACTIVE, TOKEN_STATE_DISABLED, TOKEN_TYPE_TOTP
from watchword.v1.site_pb2 import Drill, OffsiteCopy

__all__ = ["desk"]  # fixtures


async def test_an_application_of_each_kind_is_added_changed_and_removed(desk: Desk) -> None:
    peers = {"radius": "192.0.2.1, 192.0.2.2", "oidc": "https://wiki.example.org/a?c=d&e", "plugin": "10.0.0.0/8"}
    for kind, text in peers.items():
        form = await desk.get(f"/application/edit?kind={kind}")
        added = await desk.send(form, "/application/edit", name=f"My {kind}", peers=text)
        assert alert(added) == DONE["application_added"], text_of(added)
        (secret,) = set(re.findall("[0-9a-f]{32}", text_of(added)))
        assert secret in text_of(await desk.send(form, "/application/edit", name=f"My {kind}", peers=text)), (
            "sent twice"
        )
        assert secret not in (await desk.get(f"/application?name=my-{kind}")).text
    assert (await desk.applications())["my-oidc"]["redirect_uris"] == [peers["oidc"]]
    changed = await desk.send(
        await desk.get("/application/edit?name=my-radius"), "/application/edit", name="VPN", peers="192.0.2.3"
    )
    assert alert(changed) == DONE["application_saved"]
    for action in ("secret", "remove"):
        asked = await desk.get(f"/application/confirm?name=my-plugin&do={action}")
        done = await desk.send(asked, "/application/confirm", do=action)
        assert bool(re.search("/v/[0-9a-f]{32}", done.text)) == (action == "secret")
    found = await desk.applications()
    assert (list(found), found["my-radius"]["addresses"]) == (["campus", "my-radius", "my-oidc"], ["192.0.2.3"])


async def test_mistakes_in_an_application_keep_the_form(desk: Desk) -> None:
    form = await desk.get("/application/edit?kind=radius")
    for name, peers, said in (
        ("campus", "192.0.2.1", "already in use"),
        (MARKUP, "192.0.2.300", "Enter IP addresses"),
        ("<>", "192.0.2.1", "lowercase letters"),
        ("vpn", "vpn.example.org", "Enter IP addresses"),
        ("vpn", "198.51.100.7", "already uses this name or one of these addresses"),
    ):
        refused = await desk.send(form, "/application/edit", name=name, peers=peers)
        assert (said in text_of(refused), peers in refused.text, "<script>alert" in refused.text) == (True, True, False)
    assert alert(await desk.get("/application/edit?name=campus")) == WRONG["application_fixed"]
    await changes.activate(desk.operator, f"# changed\n{SITE}", 1)
    assert (
        alert(await desk.send(form, "/application/edit", name="vpn", peers="192.0.2.1")) == WRONG["changed_meanwhile"]
    )
    desk.cluster.node.now_ms += 11 * 60_000
    late = await desk.send(form, "/application/edit", name="vpn", peers="192.0.2.1", revision="2")
    assert alert(late) == WRONG["passkey_needed"]
    assert list(await desk.applications()) == ["campus"]


async def test_rules_are_edited_moved_and_explained_and_keep_their_comments(desk: Desk) -> None:
    await desk.cluster.add("bert", group="Admins")
    await desk.cluster.apply_unchecked(RULES)
    name = f'{MARKUP}"\\ action = "skip"'
    form = await desk.get("/rules/edit")
    wrong = await desk.send(form, "/rules/edit", name=name, networks="the office", action="require", position="1")
    assert "is not a network" in wrong.text
    assert "File:" not in wrong.text
    preview = await desk.send(
        wrong, "/rules/edit", name=name, users="anna", applications="campus", position="3", **{"continue": None}
    )
    assert "never" in text_of(preview), "the dry run's warning is missing"
    assert (await desk.operator.get_rules()).revision == 1
    saved = await desk.send(preview, "/rules/save")
    assert alert(saved) == DONE["rules_saved"]
    assert alert(await desk.send(preview, "/rules/save")) == DONE["already_saved"]
    assert "Access is denied." in text_of(await desk.get("/rules/explain?user=anna&application=campus"))
    await desk.send(await desk.get("/rules/move?revision=2&rule=3&to=2"), "/rules/save")
    explained = await desk.get("/rules/explain?user=anna&application=campus")
    assert f"A second factor is required. The rule “{name}” decides." in text_of(explained)
    assert all("<script>alert" not in each.text for each in (wrong, preview, saved, explained))
    first = await desk.get("/rules/edit?rule=1")
    await desk.send(await desk.send(first, "/rules/edit", name="Admins", groups="admins", position="1"), "/rules/save")
    await desk.send(await desk.send(await desk.get("/rules/edit?rule=2"), "/rules/edit", remove="1"), "/rules/save")
    expected = (
        RULES.replace("Administrators", "Admins").replace("administrators", "admins").replace("oath-token", "code")
    )
    file = (await desk.operator.get_rules()).file
    assert parse_site_file(file) == parse_site_file(expected.encode())
    assert re.findall("#.*", file.decode()) == re.findall("#.*", RULES)


async def test_the_form_for_a_rule_keeps_its_hours(desk: Desk) -> None:
    text = '[[rules]]\nname = "Day"\nweekdays = ["mon-fri", "sun"]\nhours = ["08:00 - 18:00"]\ntime_zone = "Asia/Tokyo"'
    await desk.cluster.apply(text)
    form = await desk.get("/rules/edit?rule=1")
    shown = re.findall(r'<textarea id="(\w+)"[^>]*>([^<]*)', form.text)
    shown += re.findall(r'<input id="(\w+)"[^>]* value="([^"]*)', form.text)
    assert "Asia/Tokyo" in text_of(await desk.send(await desk.send(form, "/rules/edit", **dict(shown)), "/rules/save"))
    found = await desk.operator.get_rules()
    assert (found.revision, parse_site_file(found.file)) == (2, parse_site_file(text.encode()))
    assert "sun 08:00-18:00 Asia/Tokyo" in text_of(await desk.get("/rules/explain?user=anna&application=campus"))


async def test_an_import_changes_only_what_its_preview_has_shown(desk: Desk) -> None:
    rows = "anna;;anna@example.com;", "bert;Bert Müller;b@example.org;0170 1234567", "carl;;;12"
    file = "\r\n".join(("Login;Full Name;E-Mail;Handy", *rows, ""))
    preview = await desk.upload(file.encode("utf-16"), country="DE")
    for each in ("added 1", "Email changed 1", "Rows with errors: 1", "Bert Müller"):
        assert each in text_of(preview)
    await desk.cluster.add("bert", mail="b@example.org")
    again = await desk.upload(**fields_in(preview, "/people/import"))
    assert alert(again) == WRONG["review_again"]
    assert (await desk.operator.get_user("anna")).user.person.mail == "anna@example.org"
    assert "Rows imported: 2 of 3" in (await desk.upload(**fields_in(again, "/people/import"))).text
    assert "bert" in title(await desk.get("/people?text=mueller"))
    assert alert(await desk.upload(b"%PDF-1.7")) == WRONG["import_refused"]
    assert alert(await desk.upload(b"x" * (FILE_BYTES_MAX + 1))) == WRONG["import_too_large"]
    assert (await desk.upload(b"x" * (3 * FILE_BYTES_MAX))).status_code == 413


async def test_an_import_offers_the_choice_of_encoding(desk: Desk) -> None:
    file = "user;display name\r\nbert;Bert Müller\r\n".encode("cp1252")
    refused = await desk.upload(file)
    assert "Line 2 of upload is not valid UTF-8" in text_of(refused)
    assert ("choose its encoding below" in text_of(refused), "--" in text_of(refused)) == (True, False)
    assert '<option value="cp1252">' in refused.text
    preview = await desk.upload(file, encoding="cp1252")
    await desk.upload(**fields_in(preview, "/people/import"))
    assert (await desk.operator.get_user("bert")).user.person.display_name == "Bert Müller"
    tokens = {"file": ("tokens.csv", "serial;secret;modèle\nA1;".encode("cp1252") + b"a9" * 20 + b";x\n")}
    for encoding, expected in (("utf-8", "is not valid UTF-8"), ("cp1252", "A1")):
        page = await desk.browser.post("/console/tokens/import", files=tokens, data={"encoding": encoding})
        assert expected in text_of(page)


async def test_a_token_import_names_an_ended_assignment_and_disables_a_lost_token(desk: Desk) -> None:
    await desk.cluster.add("bert", token=False)
    for serial, secret in (("A1", b"\xa1" * 20), ("B2", b"\xb2" * 20)):
        await desk.operator.add_token("bert", TOKEN_TYPE_TOTP, secret=secret, serial=serial)
    await desk.operator.unassign_token("A1")
    text = f"serial,secret,user,status\nA1,{'a1' * 20},bert,\nB2,{'b2' * 20},bert,lost\n"
    preview = await desk.browser.post("/console/tokens/import", files={"file": ("tokens.csv", text.encode())})
    assert "watchword token import FILE --revive A1" in text_of(preview)
    fields = {name: (None, value) for name, value in fields_in(preview, "/tokens/import").items()}
    assert "Rows imported: 1 of 1" in text_of(await desk.browser.post("/console/tokens/import", files=fields))
    tokens = await desk.operator.list_tokens("bert")
    assert [(token.serial, token.state) for token in tokens] == [("B2", TOKEN_STATE_DISABLED)]


async def test_an_import_asks_before_it_uses_a_guessed_column(desk: Desk) -> None:
    asked = await desk.upload(b"user,xyz\nbert,+491701234567\ncarl,+491701234568\n")
    (question,) = set(re.findall('name="(guess-[0-9a-f]+)"', asked.text))
    for answer in ("yes", "no"):
        preview = await desk.upload(**fields_in(asked, "/people/import"), **{question: answer})
        assert ("+491701234567" in text_of(preview)) == (answer == "yes")


async def test_a_user_is_added_and_gets_a_token_from_the_stock(desk: Desk) -> None:
    await desk.operator.add_token("", administration.TOKEN_TYPE_TOTP, secret=b"s" * 20, serial="GALT1002")
    assert alert(await desk.post("/person/add", user="Anna")) == WRONG["user_exists"]
    assert alert(await desk.post("/person/add", user="CORP\\anna")) == WRONG["similar_user"]
    added = await desk.post("/person/add", user="bert", display_name="Bert Müller", mail="b@example.org", welcome="on")
    assert "Bert Müller" in title(added)
    assert [each.user_id for each in (await desk.operator.list_mail()).mails] == ["bert"]
    assert "GALT1002" in (await desk.get("/tokens")).text
    assert alert(await desk.post("/tokens/assign", serial="GALT1002", user="bert")) == DONE["device_given"]
    assert "There are no tokens in stock." in (await desk.get("/tokens")).text
    (token,) = await desk.operator.list_tokens("bert")
    await desk.send(await desk.get(f"/person/take-token?user=bert&token={token.token_id}"), "/person/take-token")
    assert "GALT1002" in (await desk.get("/tokens")).text


async def test_the_form_for_a_lost_phone_lists_each_token_by_its_kind(desk: Desk) -> None:
    token_ids = {}
    for serial, hardware in (("APP1", False), ("KEY1", True), ("OLD1", None), ("OLD2", None)):
        added = await desk.operator.add_token("anna", TOKEN_TYPE_TOTP, serial=serial, hardware=hardware)
        token_ids[serial] = added.token_id
    assert (await desk.get("/person?user=anna")).text.count("Unassign…") == 3, "an app is removed, and not put in stock"
    page = await desk.get("/person/lost?user=anna")
    for text in ("APP1 Authenticator app", "keep working: KEY1", "What is the token “OLD1”?"):
        assert text in text_of(page)
    await desk.send(page, "/person/lost", **{f"lost-{token_ids['OLD1']}": "no", f"lost-{token_ids['OLD2']}": "on"})
    states = {token.serial: token.state for token in await desk.operator.list_tokens("anna")}
    assert states == {"KEY1": TOKEN_STATE_ACTIVE, "OLD1": TOKEN_STATE_ACTIVE, "OLD2": TOKEN_STATE_DISABLED}


async def test_a_lost_phone_takes_devices_that_were_added_while_the_page_was_open(desk: Desk) -> None:
    (kept,) = await desk.operator.list_tokens("anna")
    page = await desk.get("/person/lost?user=anna")
    await desk.operator.add_token("anna", administration.TOKEN_TYPE_TOTP, secret=b"t" * 20)
    done = await desk.send(page, "/person/lost", **{f"lost-{kept.token_id}": None})
    assert (alert(done), "<script>alert" in done.text) == (DONE["lost_has_factor"], False)
    found = await desk.operator.get_user("anna")
    assert ([each.token_id for each in found.tokens], found.user.barred_phones) == ([kept.token_id], [PHONE])


async def test_a_fraud_report_stays_on_the_dashboard_until_it_is_reviewed(desk: Desk) -> None:
    await desk.cluster.frontend.report_fraud("anna", application="Microsoft", address="192.0.2.7")
    page = await desk.get("")
    assert ("Fraud reports: 1" in page.text, "No problems found" in page.text) == (True, False)
    assert "reported a sign-in as fraud" in (await desk.get("/person?user=anna")).text
    (at_ms,) = re.findall(r'name="at_ms" value="(\d+)"', page.text)
    assert "Fraud reports" not in (await desk.send(page, "/fraud-report", at_ms=at_ms)).text


async def test_the_servers_page_has_the_services_and_the_last_drill(desk: Desk) -> None:
    await desk.cluster.machine("vpn-1")
    await desk.operator.record_drill(Drill(failed_step="restore"))
    said = text_of(await desk.get("/servers"))
    for each in ("vpn-1 radius Starting", "Last backup None", "Last drill Failed"):
        assert each in said
    assert "Failed at the step “restore”" in text_of(await desk.get("/backups"))


async def test_the_backups_page_has_the_age_of_the_off_site_copy(desk: Desk, monkeypatch: pytest.MonkeyPatch) -> None:
    assert "Off-site copies Not set up" in text_of(await desk.get("/backups"))
    monkeypatch.setattr(OffsiteCopies, "newest", lambda *_: OffsiteCopy(age_ms=12_000, confirmed=True))
    assert "Newest copy 12 s ago Last drill None yet" in text_of(await desk.get("/backups"))
    monkeypatch.setattr(OffsiteCopies, "newest", lambda *_: OffsiteCopy(age_ms=90_000, confirmed=True, overdue=True))
    assert re.search(r'Newest copy</dt><dd class="bad">.*\d', (await desk.get("/backups")).text)


async def test_the_servers_page_says_which_location_can_be_lost(desk: Desk, monkeypatch: pytest.MonkeyPatch) -> None:
    status = await desk.operator.get_status()
    status.node.location = status.preferred_location = "east"
    status.locations.add(name="east")
    status.locations.add(name="west", loss_survived=True)
    monkeypatch.setattr(DirectNode, "cluster_status", lambda _: status)
    said = text_of(await desk.get("/servers"))
    assert "east (preferred) node-1 Sign-ins stop until an administrator acts west Sign-ins continue" in said


async def test_the_helpdesk_gets_no_page_that_changes_applications_or_rules(desk: Desk) -> None:
    await desk.operator.set_settings(settings_pb2.Settings(console_code_alone=True))
    await desk.operator.set_user_role("anna", administration.ROLE_HELPDESK)
    await desk.post("/sign-in", user="anna", code=desk.cluster.code("anna"))
    for path in ("/applications", "/application/edit?kind=radius", "/rules/edit"):
        assert alert(await desk.get(path)) == WRONG["not_allowed"]
    assert alert(await desk.upload(b"user\nbert\n")) == WRONG["not_allowed"]
    assert [title(await desk.get(each)) for each in ("/rules", "/rules/explain")] == ["Rules", "Test the rules"]


async def test_the_rules_are_tested_with_a_name_without_its_domain(desk: Desk) -> None:
    await desk.operator.add_user("erin@example.org")
    assert "doesn’t exist" not in text_of(await desk.get("/rules/explain?user=erin&application=campus"))
    assert "doesn’t exist" in text_of(await desk.get("/rules/explain?user=eri&application=campus"))
