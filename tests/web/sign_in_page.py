"""Steps through the sign-in page without a browser."""

from pathlib import Path

import httpx

from tests.support.oidc.flow import Flow
from tests.support.oidc.pushed import CHECKED, push
from tests.support.web.entra import form_in
from tests.support.web.in_process import OWN, Web
from watchword.access import Requirement

LDAP = '[portal.ldap]\nservers = ["ldaps://127.0.0.1"]\nbind_as = "{user}"\n'


def flow_with(directory: Path, required: Requirement, options: str = "") -> Flow:
    flow = Flow.of(directory, f"posts_per_second = 1000\n{options}\n{CHECKED}")
    flow.web.cluster.requirement, flow.web.cluster.passkey_options = required, "{}"
    return flow


def arrive(flow: Flow, headers: dict[str, str] | None = None, **changes: str) -> httpx.Response:
    """The browser comes from an application that has checked the password."""
    query = {"client_id": "wiki", "request_uri": push(flow, **changes).json()["request_uri"]}
    return flow.web.client.get("/oidc/authorize", params=query, headers=headers)


def press(web: Web, page: httpx.Response, button: str = "", headers: dict[str, str] | None = None) -> httpx.Response:
    action, fields = form_in(page.text)
    return web.post(action, {"step": fields["step"], "do": button}, OWN | (headers or {}))


def cookies_of(answer: httpx.Response) -> dict[str, str]:
    return {"cookie": "; ".join(each.partition(";")[0] for each in answer.headers.get_list("set-cookie"))}
