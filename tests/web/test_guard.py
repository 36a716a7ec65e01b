"""The guard before all pages: where posts may come from, how large they are, how many, and what the log says."""

import json
import socket
from collections.abc import AsyncIterator
from ipaddress import ip_address, ip_network
from pathlib import Path

import pytest
from starlette.requests import Request
from starlette.responses import PlainTextResponse
from starlette.routing import Route

from frontends.addresses import Address, listen
from frontends.web.forms import FIELDS_MAX, form_of
from frontends.web.limits import ADDRESSES_MAX, RateLimit
from frontends.web.site import WebService, address_of
from frontends.web_server.guard import BODY_BYTES_MAX, HEADERS, Guard
from tests.support.web.in_process import BASE, OTHER_SITE, OWN, Browser, web

FORM = {"a": "1"}


async def echo(request: Request) -> PlainTextResponse:
    return PlainTextResponse(f"{address_of(request)} {sorted((await form_of(request)).items())}")


async def fails(_: Request) -> PlainTextResponse:
    raise RuntimeError("with a passcode 755224")


SERVICE = WebService(
    "test",
    tuple(
        Route(path, page, methods=["POST"])
        for path, page in {"/own": echo, "/in": echo, "/v/{secret}/check": echo, "/fails": fails}.items()
    ),
    from_other_sites=("/in",),
    from_programs=("/v/",),
)


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        (OWN, 200),
        ({"origin": BASE}, 200),
        ({"origin": "https://192.0.2.21:8443", "host": "192.0.2.21:8443"}, 200),
        ({"origin": "https://example.test", "host": "192.0.2.21:8443"}, 403),
        ({}, 403),
        (OTHER_SITE, 403),
        ({"sec-fetch-site": "same-site", "origin": BASE}, 403),
        ({"sec-fetch-site": "none"}, 403),
        ({"origin": "null"}, 403),
        ({"referer": f"{BASE}/"}, 200),
        ({"referer": f"{BASE}.example.test/"}, 403),
        ({"referer": f"{BASE}/", "origin": "null"}, 403),
        ({"origin": "https://mfa.example.org.example.test"}, 403),
    ],
)
def test_posts_come_from_our_own_pages(tmp_path: Path, headers: dict[str, str], status: int) -> None:
    site = web(tmp_path, services=(SERVICE,))
    assert site.post("/own", FORM, headers).status_code == status
    assert site.post("/in", FORM, headers).status_code == 200
    assert site.post("/v/secret/check", FORM, headers).status_code == 200


async def staff(request: Request) -> PlainTextResponse:
    return PlainTextResponse(address_of(request))


@pytest.mark.parametrize(
    ("proxies", "headers", "status"),
    [
        ("", {}, 200),
        ("", {"x-forwarded-for": "10.0.0.1"}, 403),
        ("", {"forwarded": "for=198.51.100.1"}, 403),
        ("127.0.0.1", {"x-forwarded-for": "10.0.0.1", "via": "1.1 balancer"}, 200),
        ("127.0.0.1", {"x-forwarded-for": "198.51.100.1"}, 403),
        ("127.0.0.1", {"x-forwarded-for": "10.0.0.1, 198.51.100.1"}, 403),
        ("127.0.0.1", {"x-forwarded-for": "198.51.100.1, 10.0.0.1"}, 403),
        ("127.0.0.1", {"x-forwarded-for": "unknown"}, 403),
        ("127.0.0.1", {}, 403),
    ],
)
def test_a_service_with_networks_answers_only_users_there(
    tmp_path: Path, proxies: str, headers: dict[str, str], status: int
) -> None:
    networks = (ip_network("10.0.0.0/8"), ip_network("127.0.0.0/8"))
    services = (
        WebService("all", (Route("/all", staff),)),
        WebService("staff", (Route("/staff", staff),), networks=networks),
    )
    site = web(tmp_path, f"proxies = {json.dumps(proxies.split())}", services=services)
    assert site.client.get("/staff", headers=headers).status_code == status, "the networks decide wrongly"
    assert site.client.get("/all", headers=headers).status_code == 200


@pytest.mark.parametrize(
    ("proxy", "headers", "is_plain"),
    [
        ("127.0.0.1", {"x-forwarded-proto": "http"}, True),
        ("127.0.0.1", {"x-forwarded-proto": "HTTP, https"}, True),
        ("127.0.0.1", {"forwarded": 'for=198.51.100.1;Proto="http", for=10.0.0.1;proto=https'}, True),
        ("127.0.0.1", {"x-forwarded-proto": "https, http"}, False),
        ("127.0.0.1", {"forwarded": "proto=https;for=198.51.100.1"}, False),
        ("127.0.0.1", {}, False),
        ("192.0.2.1", {"x-forwarded-proto": "http"}, False),
    ],
)
def test_what_a_listed_proxy_marks_as_plain_http_reaches_no_page(
    tmp_path: Path, proxy: str, headers: dict[str, str], is_plain: bool
) -> None:
    services = (SERVICE, WebService("all", (Route("/all", staff),)))
    site = web(tmp_path, f'proxies = ["{proxy}"]', services=services)
    headers = headers | {"x-forwarded-for": "198.51.100.1", "host": "elsewhere.example.test"}
    page = site.client.get("/all?a=b%20c", headers=headers)
    form = site.post("/own", FORM, OWN | headers)
    call = site.post("/v/secret/check", FORM, headers)
    statuses = [page.status_code, form.status_code, call.status_code]
    assert statuses == ([307, 403, 403] if is_plain else [200, 200, 200]), "the protocol decides wrongly"
    assert site.client.get("/health", headers=headers).status_code == 200
    if is_plain:
        assert page.headers["location"] == f"{BASE}/all?a=b%20c"
        assert call.json() == {"error": "plain_http"}
        assert site.log.getvalue().count("plain_http") == 3


def test_a_browser_that_already_uses_https_gets_an_explanation_instead_of_endless_redirects(tmp_path: Path) -> None:
    site = web(tmp_path, 'proxies = ["127.0.0.1"]', services=(WebService("all", (Route("/all", staff),)),))
    headers = {"x-forwarded-for": "198.51.100.1", "x-forwarded-proto": "http", "sec-fetch-mode": "navigate"}
    page = site.client.get("/all", headers=headers)
    assert page.status_code == 403
    assert "A proxy reports that this connection" in page.text
    assert "plain_http" in site.log.getvalue()


def test_behind_haproxy_the_mark_of_a_listed_proxy_counts_too(tmp_path: Path) -> None:
    site = web(tmp_path)
    guard = Guard(
        PlainTextResponse("here"),
        base=BASE,
        services=(),
        pages=site.site.pages,
        proxies=[ip_network("192.0.2.1")],
        posts_per_second=10,
        log=site.site.log,
        is_behind_proxy=True,
    )
    for peer, status in (("192.0.2.1", 307), ("192.0.2.2", 200)):
        headers = {"x-forwarded-for": f"198.51.100.1, {peer}", "x-forwarded-proto": "http"}
        assert Browser(guard).get("/", headers=headers).status_code == status


def test_every_answer_has_the_security_headers(tmp_path: Path) -> None:
    site = web(tmp_path, services=(SERVICE,))
    for answer in (
        site.client.get("/nothing"),
        site.client.get("/health"),
        site.client.get("/in"),
        site.post("/own", FORM),
        site.post("/own", FORM, OTHER_SITE),
        site.post("/fails", FORM),
    ):
        assert HEADERS.keys() <= answer.headers.keys()
        assert "frame-ancestors 'none'" in answer.headers["content-security-policy"]
        assert "no-store" in answer.headers["cache-control"]
    assert site.client.get("/static/style.css").headers["cache-control"].startswith("public")
    assert site.client.get("/static/..%2fguard.py").status_code == 404


def test_bodies_are_small(tmp_path: Path) -> None:
    site = web(tmp_path, services=(SERVICE,))
    fits = "a=" + "b" * (BODY_BYTES_MAX - 2)
    kind = {"content-type": "application/x-www-form-urlencoded"}
    assert site.client.post("/in", content=fits, headers=kind).status_code == 200
    assert site.client.post("/in", content=fits + "b", headers=kind).status_code == 413
    # Without a length the bytes are counted as they come.

    async def parts() -> AsyncIterator[bytes]:
        yield fits.encode()
        yield b"b"

    assert site.client.post("/in", content=parts(), headers=kind).status_code == 413
    assert site.client.post("/v/secret/check", content=fits + "b", headers=kind).json() == {"error": "body_too_large"}


@pytest.mark.parametrize("body", ["a=1&a=2", "&".join(f"f{n}=1" for n in range(FIELDS_MAX + 1)), "a=%ff", "a=\u00fc"])
def test_other_forms_are_refused(tmp_path: Path, body: str) -> None:
    site = web(tmp_path, services=(SERVICE,))
    kind = {"content-type": "application/x-www-form-urlencoded"}
    assert site.client.post("/in", content=body.encode(), headers=kind).status_code == 400
    assert site.client.post("/in", json={"a": "1"}).status_code == 400


def test_too_many_posts_are_refused(tmp_path: Path) -> None:
    site = web(tmp_path, "posts_per_second = 1\n", services=(SERVICE,))
    assert [site.post("/in", FORM).status_code for _ in range(5)] == [200, 200, 200, 429, 429]
    assert site.post("/v/secret/check", FORM).status_code == 200


def test_too_many_gets_are_refused(tmp_path: Path) -> None:
    site = web(tmp_path, services=(SERVICE,))
    guard = Guard(
        PlainTextResponse("here"),
        base=BASE,
        services=(SERVICE,),
        pages=site.site.pages,
        proxies=(),
        posts_per_second=1,
        log=site.site.log,
        monotonic=lambda: 0.0,
    )
    browser = Browser(guard)
    assert [browser.get("/own").status_code for _ in range(32)] == [200] * 30 + [429] * 2
    assert [browser.get(path).status_code for path in ("/health", "/v/secret/check")] == [200, 200]
    assert browser.post("/in").status_code == 200


def test_users_behind_a_proxy_that_appends_ports_have_their_own_limits(tmp_path: Path) -> None:
    site = web(tmp_path, 'posts_per_second = 1\nproxies = ["127.0.0.1"]\n', services=(SERVICE,))
    answers = [site.post("/in", FORM, {"x-forwarded-for": f"198.51.100.{n}:510{n}"}) for n in range(10, 20)]
    assert [each.status_code for each in answers] == [200] * 10
    assert "forwarded_for_unreadable" not in site.log.getvalue()


def test_an_unreadable_forwarded_address_is_reported_once(tmp_path: Path) -> None:
    site = web(tmp_path, 'proxies = ["127.0.0.1"]\n', services=(SERVICE,))
    for _ in range(2):
        site.post("/in", FORM, {"x-forwarded-for": "unknown"})
    assert site.log.getvalue().count("forwarded_for_unreadable") == 1


def test_the_limit_of_posts() -> None:
    limit = RateLimit(10)
    assert sum(limit.allows("192.0.2.1", 5.0) for _ in range(100)) == 30
    assert limit.allows("192.0.2.2", 5.0)
    assert sum(limit.allows("192.0.2.1", 6.0) for _ in range(100)) == 10
    assert sum(limit.allows(f"2001:db8::{n}", 6.0) for n in range(100)) == 30
    for n in range(ADDRESSES_MAX + 10):
        limit.allows(f"name {n}", 7.0)
    assert len(limit._spent) == ADDRESSES_MAX


@pytest.mark.parametrize(
    ("proxies", "forwarded", "address"),
    [
        ("", "203.0.113.9", "127.0.0.1"),
        ('"127.0.0.1"', "203.0.113.9", "203.0.113.9"),
        ('"127.0.0.1"', "198.51.100.1, 203.0.113.9", "203.0.113.9"),
        ('"127.0.0.1", "203.0.113.0/24"', "198.51.100.1, 203.0.113.9", "198.51.100.1"),
        ('"127.0.0.1"', "<b>", ""),
        ('"127.0.0.1"', "203.0.113.9:51008", "203.0.113.9"),
        ('"127.0.0.1"', "[2001:db8::9]:443", "2001:db8::9"),
        ('"127.0.0.1"', "[2001:db8::9]", "2001:db8::9"),
        ('"127.0.0.1"', "2001:db8::9", "2001:db8::9"),
        ('"127.0.0.1"', "2001:db8::9:51008", "2001:db8::9"),
        ('"127.0.0.1", "203.0.113.0/24"', "198.51.100.1:1, 203.0.113.9:2", "198.51.100.1"),
        ('"127.0.0.1"', "198.51.100.1, unknown", ""),
        ('"127.0.0.1"', "::ffff:203.0.113.9", "203.0.113.9"),
    ],
)
def test_only_named_proxies_say_whose_address_it_is(tmp_path: Path, proxies: str, forwarded: str, address: str) -> None:
    site = web(tmp_path, f"proxies = [{proxies}]\n", services=(SERVICE,))
    answer = site.post("/in", FORM, {**OWN, "x-forwarded-for": forwarded})
    assert answer.text == f"{address} [('a', '1')]"


def test_the_log_has_no_paths_queries_or_texts(tmp_path: Path) -> None:
    site = web(tmp_path, services=(SERVICE,))
    assert site.client.post("/v/hidden/check?also=hidden", data={"a": "hidden"}).status_code == 200
    assert site.post("/fails", FORM).status_code == 500
    lines = [json.loads(line) for line in site.log.getvalue().splitlines()]
    assert [(line["event"], line["page"]) for line in lines] == [
        ("page_sent", "echo"),
        ("page_failed", "fails"),
        ("page_sent", "fails"),
    ]
    assert "hidden" not in site.log.getvalue()
    assert "755224" not in site.log.getvalue()


def test_answers_do_not_wait_for_the_browser() -> None:
    """Without this option of TCP, most pages took 40 ms longer."""
    with listen(Address(ip_address("127.0.0.1"), 0)) as listening:
        assert listening.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)
