"""The log says which application's request was refused, and why."""

import json
from pathlib import Path

from tests.support.oidc.flow import SECRET, Flow
from tests.support.oidc.pushed import CHECKED, push


def test_each_refusal_is_logged_with_its_application_and_cause(tmp_path: Path) -> None:
    flow = Flow.of(tmp_path, CHECKED)
    flow.authorize(code_challenge_method="plain")
    flow.authorize(redirect_uri="https://other.example.org/")
    push(flow, response_mode="fragment")
    for credentials in (("wiki", "outdated"), ("wiki", SECRET), (SECRET, "wiki")):
        flow.web.client.post("/oidc/token", data={"grant_type": "authorization_code"}, auth=credentials)
    log = flow.web.log.getvalue()
    lines = [each for each in map(json.loads, log.splitlines()) if each["event"] == "sign_in_refused"]
    assert [each.get("application") for each in lines] == ["wiki"] * 5 + [""]
    for line, cause in zip(lines, ("PKCE", "redirect URI", "response_mode", "secret", "code", "client"), strict=True):
        assert cause in line["cause"]
    assert SECRET not in log
