"""A Microsoft Graph client for registering users for this external authentication method.

https://learn.microsoft.com/graph/api/resources/externalauthenticationmethod has the calls.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any, Final

import httpx

from connectors.outgoing import HttpClientSettings, http_client, problem_of, retry_after_s
from frontends.entra.clouds import HOSTS
from frontends.entra.options import EntraOptions
from watchword.errors import NotAllowed, Unavailable

# Outside the global cloud these calls exist in the beta version only.
ROOTS: Final = {
    "global": "https://graph.microsoft.com/v1.0",
    "us-government": "https://graph.microsoft.us/beta",
    "21vianet": "https://microsoftgraph.chinacloudapi.cn/beta",
}
TYPE: Final = "#microsoft.graph.externalAuthenticationMethod"
BATCH = 20  # Microsoft's limit
PAGE = 999
TRIES = 6
WAIT_S = 5.0  # unless Graph names a pause
WAIT_S_MAX = 120.0
BUSY: Final = frozenset({httpx.codes.TOO_MANY_REQUESTS, httpx.codes.SERVICE_UNAVAILABLE, httpx.codes.GATEWAY_TIMEOUT})
ADVICE: Final = "grant the application the permissions that docs/entra.md lists, with admin consent"


@dataclass(frozen=True, slots=True)
class Account:
    """An Entra ID account. `short_name` is its on-premises sAMAccountName, which may be empty."""

    id: str
    upn: str
    short_name: str = ""


@dataclass(frozen=True, slots=True)
class Method:
    """This external authentication method, as it is configured in Entra ID."""

    id: str
    name: str
    client_id: str
    application_id: str
    is_enabled: bool


class Graph:
    """An authenticated Graph client. Calls raise NotAllowed if they are refused, and Unavailable if they fail.

    `renew` gives `http` a new access token. A token lasts about an hour, which is not enough for a large tenant.
    """

    def __init__(
        self,
        http: httpx.AsyncClient,
        root: str,
        renew: Callable[[], Awaitable[None]],
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        self._http = http
        self._root = root
        self._renew = renew
        self._sleep = sleep

    async def accounts(self) -> list[Account]:
        """All enabled accounts of the tenant."""
        found: list[Account] = []
        url = f"{self._root}/users?$select=id,userPrincipalName,onPremisesSamAccountName,accountEnabled&$top={PAGE}"
        while url:
            page = await self._call("GET", url)
            found += [
                Account(each["id"], each.get("userPrincipalName") or "", each.get("onPremisesSamAccountName") or "")
                for each in page["value"]
                if each.get("accountEnabled", True)
            ]
            url = page.get("@odata.nextLink", "")
            if url and not url.startswith(f"{self._root}/"):
                raise Unavailable("Microsoft Graph returned a next-page link to another site", advice="try again later")
        return found

    async def method(self, discovery: str) -> Method | None:
        """Find the external method with our discovery URL. Returns None if it is not configured."""
        policy = await self._call("GET", f"{self._root}/policies/authenticationMethodsPolicy")
        for configuration in policy.get("authenticationMethodConfigurations", ()):
            setting = configuration.get("openIdConnectSetting") or {}
            if setting.get("discoveryUrl") == discovery:
                name = configuration.get("displayName") or ""
                application = configuration.get("appId") or ""
                enabled = configuration.get("state") == "enabled"
                return Method(configuration["id"], name, setting.get("clientId") or "", application, enabled)
        return None

    async def check_registrations(self, accounts: Iterable[Account], method: Method) -> dict[str, bool]:
        """Whether each account has the method, by id. Accounts for which Microsoft gave an error are left out."""
        answers = self._batches([(each.id, "GET", _path(each.id), None) for each in accounts])
        return {
            account: any(each.get("configurationId") == method.id for each in body["value"])
            async for account, status, body in answers
            if status == httpx.codes.OK and "value" in body
        }

    async def register(self, accounts: Iterable[Account], method: Method) -> dict[str, int]:
        """Register the method for the accounts, and return the HTTP status for each."""
        body = {"@odata.type": TYPE, "configurationId": method.id, "displayName": method.name}
        answers = self._batches([(each.id, "POST", _path(each.id), body) for each in accounts])
        return {account: status async for account, status, _ in answers}

    async def _batches(
        self, requests: Sequence[tuple[str, str, str, Mapping[str, Any] | None]]
    ) -> AsyncIterator[tuple[str, int, dict[str, Any]]]:
        """Send requests in batches, and yield each one's ID, status and body. Throttled requests are retried."""
        for start in range(0, len(requests), BATCH):
            left = {each[0]: each for each in requests[start : start + BATCH]}
            for _ in range(TRIES):
                asked = [_make_batch_request(*each) for each in left.values()]
                answer = await self._call("POST", f"{self._root}/$batch", {"requests": asked})
                wait_s = 0.0
                has_expired = False
                for response in answer["responses"]:
                    if response["status"] in BUSY:
                        wait_s = max(wait_s, _wait_s(response.get("headers") or {}))
                    elif response["status"] == httpx.codes.UNAUTHORIZED:
                        has_expired = True
                    elif response["id"] in left:
                        del left[response["id"]]
                        yield response["id"], response["status"], response.get("body") or {}
                if not left:
                    break
                await (self._renew() if has_expired else self._sleep(wait_s))
            for account in left:
                yield account, httpx.codes.TOO_MANY_REQUESTS, {}

    async def _call(self, method: str, url: str, body: Mapping[str, Any] | None = None) -> dict[str, Any]:
        for _ in range(TRIES):
            answer = await _send(self._http, method, url, json=body)
            if answer.status_code == httpx.codes.UNAUTHORIZED:
                await self._renew()
                answer = await _send(self._http, method, url, json=body)
            if answer.status_code in BUSY:
                await self._sleep(_wait_s(answer.headers))
                continue
            return _document(answer)
        raise Unavailable("Microsoft Graph is throttling requests", advice="try again later")


@asynccontextmanager
async def connect_to_graph(
    options: EntraOptions,
    application_id: str,
    secret: str,
    access: HttpClientSettings,
    transport: httpx.AsyncBaseTransport | None = None,
) -> AsyncIterator[Graph]:
    """Connect to Graph as an application of the tenant, using the OAuth 2.0 client credentials grant."""
    root = ROOTS[options.cloud]
    async with http_client(access, transport=transport) as http:
        form = {
            "grant_type": "client_credentials",
            "client_id": application_id,
            "client_secret": secret,
            "scope": f"{root.rpartition('/')[0]}/.default",
        }
        url = f"https://{HOSTS[options.cloud]}/{options.tenant_id}/oauth2/v2.0/token"

        async def renew() -> None:
            http.headers.pop("authorization", None)
            answer = await _send(http, "POST", url, data=form)
            token = _document(answer, "check the application's id and its client secret").get("access_token")
            if not token:
                raise Unavailable(f"{answer.url.host} sent no access token", advice="try again later")
            http.headers["authorization"] = f"Bearer {token}"

        await renew()
        yield Graph(http, root, renew)


async def _send(http: httpx.AsyncClient, method: str, url: str, **body: Any) -> httpx.Response:
    try:
        return await http.request(method, url, **body)
    except httpx.HTTPError as error:
        host = httpx.URL(url).host
        raise Unavailable(
            f"{host}: {problem_of(error)}", advice="check the network, and proxy, ca_file and timeout_s in [entra]"
        ) from error


def _document(answer: httpx.Response, advice: str = ADVICE) -> dict[str, Any]:
    if answer.status_code in {httpx.codes.BAD_REQUEST, httpx.codes.UNAUTHORIZED, httpx.codes.FORBIDDEN}:
        raise NotAllowed(f"{answer.url.host} refuses this application ({answer.status_code})", advice=advice)
    try:
        answer.raise_for_status()
        document: dict[str, Any] = answer.json()
    except (httpx.HTTPError, ValueError) as error:
        raise Unavailable(f"{answer.url.host} answered with {answer.status_code}", advice="try again later") from error
    return document


def _path(account: str) -> str:
    return f"/users/{account}/authentication/externalAuthenticationMethods"


def _make_batch_request(name: str, method: str, url: str, body: Mapping[str, Any] | None) -> dict[str, Any]:
    request: dict[str, Any] = {"id": name, "method": method, "url": url}
    return request if body is None else {**request, "headers": {"Content-Type": "application/json"}, "body": body}


def _wait_s(headers: Mapping[str, str]) -> float:
    return min(retry_after_s(headers, time.time(), WAIT_S), WAIT_S_MAX)


def accounts_of(users: Iterable[str], accounts: Sequence[Account]) -> dict[str, Account | None]:
    """The account of each user of the cluster.

    A user is the account with the same principal name, or, for a name without a domain, the only account with this name
    in the directory on premises.
    """
    by_upn = {each.upn.casefold(): each for each in accounts}
    by_short_name: dict[str, Account | None] = {}
    for account in accounts:
        name = account.short_name.casefold()
        by_short_name[name] = None if name in by_short_name else account
    return {user: by_upn.get(user.casefold()) or by_short_name.get(user.casefold()) for user in users if user}
