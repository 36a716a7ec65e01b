"""Desktop and mobile apps, and what is refused before it is stored."""

import html
import json
import re
from urllib.parse import parse_qsl

import pytest

from frontends.site import services
from frontends.site.reading import SiteError
from frontends.web_applications import is_return_url
from tests.support.console.desk import SITE, desk
from tests.support.oidc.flow import BACK, CODE, SECRET, TABLES, Flow, answer_in, claims_of

__all__ = ["desk"]
APP, EDIT = "com.example.notes:/callback", "/application/edit"


def test_only_https_loopback_and_the_schemes_of_apps_are_return_urls():
    for url in (BACK, "http://[::1]:8000/", APP, "app.immich:///oauth-callback", "oc://android.owncloud.com"):
        assert is_return_url(url, is_posted=False)
        assert is_return_url(url, is_posted=True) == url.startswith("http")
    for url in (
        *("JavaScript://a/%0aalert(1)", "vbscript:/a", "data:/a", "blob:https://a/b", "file:///a", "intent://a"),
        *("http://wiki.example.org/", "htps://wiki.example.org/", "https:/a", "localhost:8000/a", "/a:/b", f"{APP}#a"),
    ):
        assert not is_return_url(url, is_posted=False), "it was accepted"


def test_an_apps_own_scheme_needs_pkce_even_with_a_secret(tmp_path):
    tables = TABLES.replace(BACK, APP).replace("http://127.0.0.1:7777/", APP)
    flow = Flow.of(tmp_path, tables)
    flow.question["redirect_uri"] = APP
    assert flow.authorize(("code_challenge", "code_challenge_method")).status_code == 303, "it was accepted"
    assert answer_in(flow.authorize(response_mode="form_post"))["error"] == "invalid_request"
    answer = flow.answer(flow.authorize(), code=CODE)
    link = re.search(f'<a [^>]*href="{APP}\\?([^"]+)"', answer.text)
    assert link, "a phone's browser may ignore a redirect"
    fields = dict(parse_qsl(html.unescape(link[1])))
    assert (fields["state"], "no-store" in answer.headers["cache-control"]) == (flow.question["state"], True)
    assert "id_token" in flow.token(fields["code"], redirect_uri=APP).json()
    assert answer_in(flow.authorize(prompt="none"))["error"]


@pytest.mark.parametrize(
    ("more", "place"),
    [
        ('"javascript:/a"]', r"applications\.wiki\.redirect_uris: .*javascript:/a"),
        (']\ngroups = ["local:a", "directory:A"]', "applications.wiki: two groups"),
        (']\n[oidc]\nacr_methods.gold = ["code"]', "oidc.acr_methods"),
        (']\n[oidc]\ndomain_aliases.a = "b"', "domain_aliases"),
    ],
)
def test_what_the_service_would_refuse_is_no_valid_site(more, place):
    with pytest.raises(SiteError, match=place):
        services.validate_site_file(
            f'{SITE}[applications.wiki]\nkind = "oidc"\nredirect_uris = ["{BACK}", {more}'.encode()
        )


async def test_new_applications_get_an_hour_and_the_console_keeps_it(desk):
    own = ("--first-factor", "application")
    assert await desk.cluster.command("application", "add", "wiki", "--oidc", "http://wiki.example.org/", *own) == 2
    assert await desk.cluster.command("application", "add", "wiki", "--oidc", BACK, *own) == 0
    assert await desk.cluster.command("application", "add", "notes", "--oidc", APP, "--public", *own) == 0
    await desk.send(await desk.get(f"{EDIT}?kind=oidc"), EDIT, name="shop", peers=BACK)
    await desk.send(await desk.get(f"{EDIT}?name=wiki"), EDIT, name="The Wiki", first_factor="application")
    stored = await desk.applications()
    assert [stored[each].get("token_lifetime_s") for each in ("wiki", "notes", "shop")] == [3600] * 3
    assert (stored["wiki"]["name"], "secret" in stored["notes"]) == ("The Wiki", False)


def test_an_existing_application_keeps_five_minutes(tmp_path):
    flow = Flow.of(tmp_path)
    claims = claims_of(flow, flow.token(flow.code()).json()["id_token"])
    assert claims["exp"] - claims["iat"] == 300


def test_the_log_has_what_was_sent_and_the_real_cause(tmp_path):
    flow = Flow.of(tmp_path)
    flow.authorize(redirect_uri=f"{BACK}\u200b")
    flow.web.client.post("/oidc/token", data={"client_secret": SECRET}, auth=("wiki", SECRET))
    url, secret = (json.loads(each) for each in flow.web.log.getvalue().splitlines() if "sign_in_refused" in each)
    assert (url["sent"], "only once" in secret["cause"]) == (rf"{BACK}\u200b", True)
