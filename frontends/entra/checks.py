"""Checks the URLs, certificates and keys before the first user signs in through Microsoft."""

from base64 import b64decode
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import httpx
from cryptography import x509

from connectors.outgoing import HttpClientSettings, ServerFailed, http_client
from frontends.entra.clouds import cloud_of
from frontends.entra.hint_keys import fetch_keys
from frontends.entra.options import EntraOptions
from frontends.entra.service import DISCOVERY
from frontends.web.signing import PUBLISHED_FIRST_S


@dataclass(frozen=True, slots=True)
class Check:
    """The result of one check. `advice` says what to do if it failed."""

    what: str
    is_fine: bool
    advice: str = ""


async def check_all(
    options: EntraOptions, base: str, access: HttpClientSettings, transport: httpx.AsyncBaseTransport | None = None
) -> list[Check]:
    """Fetch our own public URLs and Microsoft's. Nothing is changed."""
    async with http_client(access, transport=transport) as http:
        checks = [await _discovery(http, base), await _keys(http, base)]
        if options.stand_in is None:
            checks.append(await _microsoft(http, options))
    return checks


async def _discovery(http: httpx.AsyncClient, base: str) -> Check:
    url = f"{base}{DISCOVERY}"
    what = f"{url} can be read, with a certificate that this machine trusts"
    advice = "start the web servers; Microsoft requires a certificate from a public CA"
    try:
        answer = (await http.get(url)).raise_for_status()
        return Check(what, answer.json()["issuer"] == f"{base}/entra" and "content-length" in answer.headers, advice)
    except (httpx.HTTPError, ValueError, KeyError, TypeError) as error:
        return Check(what, is_fine=False, advice=f"{advice} ({type(error).__name__})")


async def _keys(http: httpx.AsyncClient, base: str) -> Check:
    """Check the published keys, and report when the newest one is first used for signing."""
    what = "the signing keys can be read there, with their certificates"
    advice = "start the web servers with an [entra] table"
    try:
        keys = (await http.get(f"{base}/entra/keys")).raise_for_status().json()["keys"]
        made = [x509.load_der_x509_certificate(b64decode(each["x5c"][0])).not_valid_before_utc for each in keys]
    except (httpx.HTTPError, ValueError, KeyError, TypeError, IndexError) as error:
        return Check(what, is_fine=False, advice=f"{advice} ({type(error).__name__})")
    signs = max(made, default=datetime.min.replace(tzinfo=UTC)) + timedelta(seconds=PUBLISHED_FIRST_S)
    if len(made) > 1 and signs > datetime.now(UTC):
        what = f"{what}; the newest one signs from {signs:%Y-%m-%d %H:%M} UTC on"
    return Check(what, bool(made), advice)


async def _microsoft(http: httpx.AsyncClient, options: EntraOptions) -> Check:
    cloud = cloud_of(options)
    what = f"Microsoft knows the tenant {options.tenant_id}, and its keys can be read"
    advice = "check tenant_id and cloud, and the connection to Microsoft: proxy or HTTPS_PROXY, and ca_file"
    try:
        issuer, _ = await fetch_keys(http, cloud.discovery)
    except ServerFailed as error:
        return Check(what, is_fine=False, advice=f"{advice} ({error})")
    return Check(what, issuer == cloud.issuer, advice)
