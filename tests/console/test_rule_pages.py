"""The console's pages for rules that continue, and its report of exemptions."""

import html
import re

import httpx

from frontends.site.reading import parse_site_file
from tests.console.trail import rows_of, sheet_of, trail
from tests.support.console.desk import Desk, desk, text_of
from tests.support.rules.examples import rule
from watchword.access import AccessContext
from watchword.browser_calls import SignInDescription

__all__ = ["desk", "trail"]  # fixtures


def shown(form: httpx.Response) -> dict[str, str]:
    """The texts and choices that a browser would send."""
    found = re.findall(r'<(?:textarea|input) id="(\w+)"(?:[^>]*? value="|[^>]*>)([^"<]*)', form.text)
    for name, options in re.findall(r'<select id="(\w+)"(.*?)</select>', form.text):
        found.append((name, *re.findall(r'value="([^"]*)" selected', options)))
    return {name: html.unescape(value) for name, value in found}


async def saved(desk: Desk, path: str, **changes: str | None) -> list[dict]:
    form = await desk.get(path)
    preview = await desk.send(form, "/rules/edit", **shown(form) | changes)
    await desk.send(preview, "/rules/save", confirmed="on")
    return parse_site_file((await desk.operator.get_rules()).file)["rules"]


async def test_a_new_rule_continues_and_leaves_its_other_results_to_later_rules(desk: Desk) -> None:
    assert (await desk.get("/rules/edit")).text.count("selected>As later rules say") == 2
    for changes, expected in (
        ({"method-code": "on"}, {"methods": ["code"], "continue": True}),
        ({"remembering": "period", "remember": "7d"}, {"remember": "7d", "continue": True}),
        ({"remembering": "never", "remember": "7d"}, {"remember": "never", "continue": True}),
        ({"continue": None}, {}),
        ({"action": "skip"}, {"action": "skip"}),
    ):
        name = str(changes)
        assert (await saved(desk, "/rules/edit", name=name, **changes))[-1] == {"name": name, **expected}
    assert text_of(await desk.get("/rules")).count("Later rules also apply") == 3
    form = await desk.get("/rules/edit")
    refused = await desk.send(form, "/rules/edit", **shown(form) | {"name": "No period", "remembering": "period"})
    assert ("is not a duration" in text_of(refused), shown(refused)["remembering"]) == (True, "period")


async def test_the_form_saves_each_rule_as_it_was(desk: Desk) -> None:
    results = (
        ("continue = true",),
        ("continue = true", 'remember = "never"', 'unenrolled = "email-link"'),
        ("continue = true", 'remember = "12h"', 'unenrolled = "allow"'),
        ('remember = "7d"',),
        (),
    )
    text = "".join(rule(*lines, name=f"Rule {number}") for number, lines in enumerate(results))
    await desk.cluster.apply(text)
    for number in range(len(results)):
        assert await saved(desk, f"/rules/edit?rule={number + 1}") == parse_site_file(text.encode())["rules"]
    assert (await desk.operator.get_rules()).revision == 1 + len(results)


async def test_the_form_keeps_names_with_spaces(desk: Desk) -> None:
    names = ('applications = ["Outlook Web App", "Mail, Calendar; Tasks"]', 'users = ["anna", "van der berg"]')
    await desk.cluster.apply_unchecked(text := rule(*names, 'action = "deny"'))
    assert await saved(desk, "/rules/edit?rule=1") == parse_site_file(text.encode())["rules"]
    assert (await desk.operator.get_rules()).revision == 2
    assert await desk.cluster.verify("anna", "Outlook Web App") == "RULE_DENIED"


async def test_testing_the_rules_shows_all_that_contribute(desk: Desk) -> None:
    weekly = rule('methods = ["code", "app"]', 'remember = "7d"', "continue = true", name="Weekly")
    await desk.cluster.apply(weekly + rule('action = "skip"', name="Skip") + rule('action = "deny"', name="No"))
    page = await desk.get("/rules/explain?user=anna&application=campus")
    assert "A second factor is required. All of the marked rules apply." in text_of(page)
    assert "Remembered browsers: as the rule “Weekly” says" in text_of(page)
    assert page.text.count('<tr class="marked">') == 2
    assert "Weekly Must be satisfied Later rules also apply 2 Skip Matches, but an earlier rule requires" in text_of(
        page
    )
    for later, said in (
        ('methods = ["passkey"]', "No method satisfies all"),
        ('action = "deny"', "The rule “One” decides"),
    ):
        await desk.cluster.apply(weekly + rule(later))
        assert f"Access is denied. {said}" in text_of(await desk.get("/rules/explain?user=anna&application=campus"))


async def test_the_report_of_exemptions_counts_the_uses_in_the_audit_trail(desk: Desk, trail: object) -> None:
    org, wiki = desk.cluster, SignInDescription("anna", AccessContext("wiki", password_checked=True), "wiki")
    await org.apply(
        rule('applications = ["nas"]', 'networks = ["192.0.2.0/24"]', 'action = "skip"', name="Office")
        + rule('applications = ["wiki"]', 'remember = "7d"', "continue = true", name="Weekly")
        + rule('applications = ["wiki"]', 'methods = ["code", "bypass"]', name="Codes")
    )
    for address in ("192.0.2.7", "192.0.2.8", "198.51.100.7"):
        await org.frontend.assess("anna", access=AccessContext("nas", address, True), application="NAS")
    assert (await org.frontend.verify("anna", org.code("anna"), access=wiki.access, application="wiki")).accepted
    await org.frontend.remember_browser(wiki, bytes(32), "CODE")
    await org.frontend.use_browser(wiki, bytes(32), ["CODE"])
    code = (await org.operator.issue_bypass("anna", "ticket 17")).passcode
    assert (await org.frontend.verify("anna", code, access=wiki.access, application="wiki")).accepted
    page = await desk.get("/reports?kind=exemptions")
    assert "Systems that don’t ask it are not covered" in text_of(page)
    assert [each for each in rows_of(page, 3) if not each.startswith(("campus A code", "All other applications"))] == [
        (
            "campus The password is enough during an outage anna , olga"
            " Also accounts that Watchword doesn’t know Not recorded"
        ),
        "nas A rule skips the second factor rule “Office” Networks: 192.0.2.0/24 anna , olga 2",
        "wiki Remembered browser rule “Weekly” Duration: 7d anna 1",
        "wiki Bypass code No longer in effect 0 1",
    ]
    assert re.search("One factor only.*Office.*An earlier second factor counts.*Weekly", text_of(page))
    named = sheet_of(await desk.get("/reports/table?kind=exempt-users&application=nas&cause=skip&rule=Office"))
    assert [(each[0], each[4]) for each in named] == [("One factor only", "anna"), ("One factor only", "olga")]
    sheet = sheet_of(await desk.get("/reports/table?kind=exemptions"))
    assert any("are not covered" in each[0] for each in sheet)
    earlier = await desk.get("/reports?kind=exemptions&first=2020-01-01&last=2020-01-31")
    assert "nas A rule skips the second factor rule “Office” Networks: 192.0.2.0/24 anna , olga 0" in rows_of(earlier)
