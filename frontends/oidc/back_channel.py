"""Ends sessions at applications, by OpenID Connect Back-Channel Logout 1.0."""

import asyncio
import secrets
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final, NoReturn

import httpx

from connectors.outgoing import HttpClientSettings, http_client, problem_of
from frontends.disconnects import ENDED, NO_ANSWER, PARTLY_ENDED, REFUSED, Outcome, deliver
from frontends.oidc.options import OidcClientOptions
from frontends.web.signing import SigningKeys
from frontends.web.site import WebSite
from watchword.v1.disconnects_pb2 import Disconnect

EVENT: Final = "http://schemas.openid.net/event/backchannel-logout"
VALID_S: Final = 120
_PASSING: Final = frozenset({404, 408, 429})  # like a status from 500 on, these may come from a proxy during a restart
# An application refuses a token whose session it doesn't know, or one without `sid`. So a refusal may mean nothing.
_DECISIVE_FIRST: Final = (NO_ANSWER, ENDED, REFUSED)

Signer = Callable[[OidcClientOptions, str, str], str]


async def deliver_logouts(
    site: WebSite, issuer: str, clients: Iterable[OidcClientOptions], keys: SigningKeys, access: HttpClientSettings
) -> NoReturn:
    def logout_token(client: OidcClientOptions, subject: str, index: str) -> str:
        now_s = int(site.now_s())
        claims = {"iss": issuer, "sub": subject, "aud": client.id, "iat": now_s, "exp": now_s + VALID_S}
        claims |= {"jti": secrets.token_urlsafe(), "events": {EVENT: {}}, **({"sid": index} if index else {})}
        return keys.sign(claims, kind="logout+jwt")

    async with http_client(access, limits=httpx.Limits(max_connections=None)) as http:
        senders = {each.key: partial(_log_out, http, logout_token, each) for each in clients}
        await deliver(site.cluster, senders, site.log)


async def _log_out(http: httpx.AsyncClient, sign: Signer, client: OidcClientOptions, disconnect: Disconnect) -> Outcome:
    """Name each session, since an application that got a `sid` may find it by nothing else. Then name the user."""
    names_user = not (disconnect.is_sign_out or disconnect.spared)
    if not (indexes := [each.hex() for each in disconnect.places] + [""] * names_user):
        return REFUSED, "no logout can be sent without ending a later sign-in with this subject"
    tokens = await asyncio.to_thread(lambda: [sign(client, disconnect.name.decode(), each) for each in indexes])
    outcomes = await asyncio.gather(*(_post(http, client.backchannel_logout_uri, each) for each in tokens))
    decisive = min(outcomes, key=lambda each: _DECISIVE_FIRST.index(each[0]))
    taken = [e[0] == ENDED for e in outcomes]
    is_confirmed = all(taken[: len(disconnect.places)]) or (names_user and taken[-1])
    return (PARTLY_ENDED, "") if decisive[0] == ENDED and not is_confirmed else decisive


async def _post(http: httpx.AsyncClient, uri: str, token: str) -> Outcome:
    try:
        async with http.stream("POST", uri, data={"logout_token": token}) as response:
            status = response.status_code
    except httpx.HTTPError as error:
        return NO_ANSWER, problem_of(error)
    if response.is_success:
        return ENDED, ""
    return NO_ANSWER if response.is_server_error or status in _PASSING else REFUSED, f"HTTP status {status}"
