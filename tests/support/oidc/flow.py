"""An application that signs people in by the code flow, and the browser between it and our pages."""

import base64
import hashlib
import re
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import cache
from html import unescape
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import httpx
from joserfc import jwt
from joserfc.jwk import KeySet

from frontends.web.signing import new_key_file
from tests.support.web.in_process import OWN, FakeCluster, Web, web

SECRET = "a secret of the wiki, long enough"
CODE = "755224"
VERIFIER = "v" * 64
BACK = "https://wiki.example.org/callback"
TABLES = f"""
[oidc]
signing_keys = ["file:oidc.pem"]
domains = {{ corp = "corp.example" }}
[[oidc.clients]]
id = "wiki"
name = "The Wiki"
secret = "file:wiki"
first_factor = "application"
redirect_uris = ["{BACK}", "https://wiki.example.org/other?a=1"]
[[oidc.clients]]
id = "phone"
name = "A phone's app"
first_factor = "application"
redirect_uris = ["http://127.0.0.1:7777/"]
"""


@cache
def key_file() -> bytes:
    """Old enough to sign."""
    return new_key_file("test", datetime.now(UTC) - timedelta(days=3))


def oidc_files(directory: Path) -> None:
    """What the configuration names."""
    for name, contents in (("oidc.pem", key_file()), ("wiki", SECRET.encode())):
        (directory / name).write_bytes(contents)
        (directory / name).chmod(0o600)


def challenge(verifier: str = VERIFIER) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).rstrip(b"=").decode()


@dataclass
class Flow:
    web: Web
    question: dict[str, str] = field(
        default_factory=lambda: {
            "client_id": "wiki",
            "redirect_uri": BACK,
            "response_type": "code",
            "scope": "openid",
            "state": "s&t=<b>",
            "nonce": "n",
            "code_challenge": challenge(),
            "code_challenge_method": "S256",
            "login_hint": "alice",
        }
    )

    @classmethod
    def of(cls, directory: Path, tables: str = TABLES) -> Flow:
        oidc_files(directory)
        return cls(web(directory, tables, FakeCluster(codes={CODE})))

    def authorize(self, without: tuple[str, ...] = (), **changes: str) -> httpx.Response:
        asked = {name: value for name, value in (self.question | changes).items() if name not in without}
        return self.web.client.get("/oidc/authorize", params=asked)

    def answer(self, page: httpx.Response, **fields: str) -> httpx.Response:
        """Fill in the form of a page."""
        return self.web.client.post(action_of(page), data={"page": hidden(page), **fields}, headers=OWN)

    def code(self, **changes: str) -> str:
        return answer_in(self.answer(self.authorize(**changes), code=CODE))["code"]

    def token(self, code: str, /, **changes: str) -> httpx.Response:
        fields = {
            "grant_type": "authorization_code",
            "code": code,
            "redirect_uri": BACK,
            "code_verifier": VERIFIER,
            "client_id": "wiki",
            "client_secret": SECRET,
            **changes,
        }
        return self.web.client.post("/oidc/token", data={name: value for name, value in fields.items() if value})


def hidden(page: httpx.Response) -> str:
    return _found(r'name="page" value="([^"]*)"', page)


def action_of(page: httpx.Response) -> str:
    return _found(r'<form method="post" action="([^"]*)"', page)


def _found(pattern: str, page: httpx.Response) -> str:
    found = re.search(pattern, page.text)
    assert found, page.text
    return unescape(found[1])


def answer_in(response: httpx.Response) -> dict[str, Any]:
    """The parameters with which the browser comes back to the application."""
    assert response.status_code == 303, response.text
    query = parse_qs(urlsplit(response.headers["location"]).query, strict_parsing=True)
    return {name: value for name, (value,) in query.items()}


def claims_of(flow: Flow, id_token: str) -> dict[str, Any]:
    keys = KeySet.import_key_set(flow.web.client.get("/oidc/keys").json())
    token = jwt.decode(id_token, keys, algorithms=["RS256"])
    assert token.header["kid"]
    return token.claims
