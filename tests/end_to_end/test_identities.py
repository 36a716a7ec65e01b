"""Bound accounts, permanent IDs and `acr`, with a real node, a real web program and the commands."""

import asyncio
import json
import re
import secrets
import ssl
from collections.abc import Callable
from typing import Any

import jwt
import pytest

from tests.support.end_to_end.running import Cluster, Process, code, enrol, free_ports
from tests.support.oidc.flow import BACK, SECRET, TABLES, VERIFIER, answer_in, challenge, hidden, oidc_files
from tests.support.web.browsers import SyncBrowser
from tests.support.web.entra import StandIn
from tests.support.web.hand_written import web_configuration
from tools.main import run

ANNA = "anna.new@example.org"
OTHER_OBJECT = "14c2f153-0000-4000-8000-9543bf084dad"


@pytest.mark.long
def test_a_name_that_passes_on_takes_nothing_along(
    start: Callable[..., Cluster], capsys: pytest.CaptureFixture[str]
) -> None:
    cluster = start("--web", "--nodes", "1")
    web, port = cluster.directory / "web", free_ports()
    microsoft = StandIn.of(json.loads((web / "addresses.json").read_text()))
    microsoft.person = ANNA
    oidc_files(web)
    tables = TABLES.replace("[oidc]", '[oidc]\nacr_values = ["phr", "possession"]')
    tables = tables.replace('id = "wiki"', 'id = "wiki"\nsubject = "permanent_id"')
    text = re.sub("listen = .*", f'listen = ["127.0.0.1:{port}"]', web_configuration(cluster))
    (web / "oidc.toml").write_text(f"posts_per_second = 100\n{text}{tables}")
    cluster.further.append(Process("web", "--config", str(web / "oidc.toml")))

    def watchword(*arguments: str) -> Any:
        assert run([*arguments, "--json", "--profile", str(cluster.directory / "client.toml")]) == 0
        return json.loads(capsys.readouterr().out)

    def add_anna() -> None:
        async def add() -> None:
            async with cluster.client() as client:
                await enrol(client, ANNA)

        asyncio.run(add())

    def at_microsoft(passcode: str, **hint: str) -> bool:
        page = browser.post("/entra/authorize", data=microsoft.form(hint=hint))
        if page.status_code == 400:
            return False
        return "id_token" in browser.post("/entra/answer", data={"page": hidden(page), "code": passcode}).text

    def at_the_wiki(passcode: str) -> list[Any]:
        client = {"client_id": "wiki", "redirect_uri": BACK, "state": secrets.token_hex()}
        asked = {"response_type": "code", "scope": "openid", "login_hint": ANNA, "code_challenge_method": "S256"}
        page = browser.get("/oidc/authorize", params={**client, **asked, "code_challenge": challenge()})
        back = answer_in(browser.post("/oidc/answer", data={"page": hidden(page), "code": passcode}))
        form = {"grant_type": "authorization_code", "client_secret": SECRET, "code_verifier": VERIFIER}
        token = browser.post("/oidc/token", data={**client, **form, "code": back["code"]}).json()["id_token"]
        claims = jwt.decode(token, options={"verify_signature": False})
        return [claims["sub"], claims["acr"], *claims["amr"]]

    add_anna()
    cluster.further[-1].says("listening")
    tls = ssl.create_default_context(cafile=web / "web.pem")
    with SyncBrowser(base_url=f"https://127.0.0.1:{port}", verify=tls, trust_env=False, timeout=30) as browser:
        assert at_microsoft(code(0))
        assert not at_microsoft(code(1), oid=OTHER_OBJECT)
        assert at_microsoft(code(1), upn="renamed@example.org")
        watchword("user", "unbind", ANNA)
        assert at_microsoft(code(2), oid=OTHER_OBJECT)
        shown = watchword("user", "identity", ANNA)
        assert shown["account"] == f"entra:{microsoft.tenant}/{OTHER_OBJECT}"

        assert at_the_wiki(code(3)) == [shown["permanent_id"], "possession", "otp"]
        bypass = watchword("bypass", ANNA, "--reason", "a test")["passcode"]
        assert at_the_wiki(bypass)[1:] == ["possession", "bypass"]

        watchword("user", "delete", ANNA, "--yes")
        add_anna()
        assert not at_microsoft(code(0)), "the deleted token has used this code"
        assert at_the_wiki(code(5))[0] != shown["permanent_id"]
        assert at_microsoft(code(6))
