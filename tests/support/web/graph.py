"""A stand-in for Microsoft Graph: accounts, this second factor, and who is registered for it."""

import json
from dataclasses import dataclass, field
from typing import Any

import httpx

from tests.support.web.entra import CLIENT, TENANT

METHOD = "26310fee-0000-4000-8000-ab730dcf335e"
SECRET = "the application's secret"
TOKEN = f"/{TENANT}/oauth2/v2.0/token"


@dataclass
class Graph:
    """`accounts`: principal name → short name. `busy`: how many requests of batches are put off first.

    `errors`: the status for each account that can't be read. An access token expires after `token_uses` requests, each
    of a batch counting by itself.
    """

    discovery: str
    accounts: dict[str, str] = field(default_factory=dict)
    registered: set[str] = field(default_factory=set)
    refused: set[str] = field(default_factory=set)
    busy: int = 0
    page: int = 2
    errors: dict[str, int] = field(default_factory=dict)
    token_uses: int = 25
    tokens: int = 0
    uses: int = 0

    def transport(self) -> httpx.MockTransport:
        return httpx.MockTransport(self.answer)

    def answer(self, request: httpx.Request) -> httpx.Response:
        if request.url.path == TOKEN:
            form = dict(each.split("=", 1) for each in request.content.decode().split("&"))
            right = form["client_secret"] == "the+application%27s+secret" and "default" in form["scope"]
            if not right:
                return httpx.Response(401, json={})
            self.tokens, self.uses = self.tokens + 1, 0
            return httpx.Response(200, json={"access_token": f"t{self.tokens}"})
        assert request.url.host == "graph.microsoft.com"
        assert request.headers["authorization"] == f"Bearer t{self.tokens}"
        if self._has_expired():
            return httpx.Response(401, json={"error": {"code": "InvalidAuthenticationToken"}})
        match request.method, request.url.path:
            case "GET", "/v1.0/users":
                return httpx.Response(200, json=self._users(int(request.url.params.get("$skiptoken", "0"))))
            case "GET", "/v1.0/policies/authenticationMethodsPolicy":
                return httpx.Response(200, json={"authenticationMethodConfigurations": self._methods()})
            case "POST", "/v1.0/$batch":
                asked = json.loads(request.content)["requests"]
                assert len(asked) <= 20
                return httpx.Response(200, json={"responses": [self._one(each) for each in reversed(asked)]})
        return httpx.Response(404, json={})

    def _has_expired(self) -> bool:
        self.uses += 1
        return self.uses > self.token_uses

    def _users(self, start: int) -> dict[str, Any]:
        names = list(self.accounts)
        value = [
            {"id": f"id-{name}", "userPrincipalName": name, "onPremisesSamAccountName": self.accounts[name] or None}
            for name in names[start : start + self.page]
        ]
        more = f"https://graph.microsoft.com/v1.0/users?$skiptoken={start + self.page}"
        return {"value": value} | ({"@odata.nextLink": more} if start + self.page < len(names) else {})

    def _methods(self) -> list[dict[str, Any]]:
        ours = {
            "id": METHOD,
            "displayName": "Example",
            "state": "disabled",
            "appId": CLIENT,
            "openIdConnectSetting": {"clientId": CLIENT, "discoveryUrl": self.discovery},
        }
        return [{"id": "Fido2", "state": "enabled"}, ours]

    def _one(self, asked: dict[str, Any]) -> dict[str, Any]:
        if self._has_expired():
            return {"id": asked["id"], "status": 401, "body": {"error": {}}}
        if self.busy:
            self.busy -= 1
            return {"id": asked["id"], "status": 429, "headers": {"Retry-After": "0"}, "body": {"error": {}}}
        account = asked["url"].split("/")[2]
        assert asked["url"] == f"/users/{account}/authentication/externalAuthenticationMethods"
        if account in self.errors:
            return {"id": asked["id"], "status": self.errors[account], "headers": {"Retry-After": "0"}, "body": {}}
        if asked["method"] == "GET":
            value = [{"configurationId": METHOD}] if account in self.registered else []
            return {"id": asked["id"], "status": 200, "body": {"value": value}}
        if account in self.refused:
            return {"id": asked["id"], "status": 400, "body": {"error": {}}}
        assert (asked["body"]["configurationId"], asked["body"]["displayName"]) == (METHOD, "Example")
        self.registered.add(account)
        return {"id": asked["id"], "status": 201, "body": {}}
