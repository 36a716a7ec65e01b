"""Pushed authorization requests of an application that has checked the password."""

import base64
import json
from typing import Any

import httpx

from tests.support.oidc.flow import SECRET, TABLES, Flow

CHECKED = TABLES.replace('secret = "file:wiki"', 'secret = "file:wiki"\npassword_checked = true')


def push(flow: Flow, **changes: str) -> httpx.Response:
    return flow.web.client.post("/oidc/push", data=flow.question | {"client_secret": SECRET} | changes)


def claims(flow: Flow, code: str) -> dict[str, Any]:
    payload = flow.token(code).json()["id_token"].split(".")[1]
    found: dict[str, Any] = json.loads(base64.urlsafe_b64decode(payload + "=" * (-len(payload) % 4)))
    return found
