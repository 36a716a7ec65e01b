"""Reads [server.oauth], and builds the request that obtains access tokens for the mail server."""

import time
from pathlib import Path
from typing import Final

import msgspec
from joserfc.errors import JoseError

from connectors.configuration import private_path, read_private, read_secret
from connectors.errors import ConfigurationError
from connectors.mail.access_tokens import AccessTokens, Form, ServiceAccount
from connectors.mail.options import OauthOptions
from connectors.outgoing import HttpClientSettings, http_access
from watchword.text_files import text_of

MICROSOFT_URL: Final = "https://login.microsoftonline.com/{tenant}/oauth2/v2.0/token"
MICROSOFT_SCOPE: Final = "https://outlook.office365.com/.default"
GOOGLE_URL: Final = "https://oauth2.googleapis.com/token"
GOOGLE_SCOPE: Final = "https://mail.google.com/"
NO_TENANTS: Final = frozenset({"common", "organizations", "consumers"})  # they have no permissions of their own
SECRET_BYTES_MAX: Final = 4096
ACCOUNT_BYTES_MAX: Final = 16 * 1024
# The options that belong together, besides `token_url`, `scope` and those of every HTTP client.
FLOWS: Final = {
    "microsoft": (("tenant", "client_id", "client_secret"),),
    "google": (("service_account",), ("client_id", "client_secret", "refresh_token")),
}


def access_tokens(options: OauthOptions, user: str, base: Path) -> AccessTokens:
    """Raises ConfigurationError if options are missing or wrong. Nothing is sent yet."""
    given = {name for flows in FLOWS.values() for flow in flows for name in flow if getattr(options, name)}
    if given not in map(set, FLOWS[options.provider]):
        flows = ", or ".join(", ".join(flow) for flow in FLOWS[options.provider])
        raise ConfigurationError(
            f'server.oauth: the provider "{options.provider}" needs {flows}, and nothing else',
            advice="docs/mail.md says where to find them",
        )
    access = http_access(options, base, "server.oauth.")
    if options.service_account:
        url = options.token_url or GOOGLE_URL
        scope = options.scope or GOOGLE_SCOPE
        account = _service_account(options.service_account, base)
        return AccessTokens(url, lambda now_s: account.form(url, scope, user, now_s), access)
    form = {"client_id": options.client_id.strip(), "client_secret": _secret(options, "client_secret", base)}
    if options.provider == "google":
        form |= {"grant_type": "refresh_token", "refresh_token": _secret(options, "refresh_token", base)}
        return _make_tokens_with_fixed_form(options.token_url or GOOGLE_URL, form, access)
    if options.tenant.lower() in NO_TENANTS:
        raise ConfigurationError(
            f'server.oauth.tenant is "{options.tenant}", which is not a specific tenant',
            advice="write your own tenant's id",
        )
    form |= {"grant_type": "client_credentials", "scope": options.scope or MICROSOFT_SCOPE}
    return _make_tokens_with_fixed_form(options.token_url or MICROSOFT_URL.format(tenant=options.tenant), form, access)


def _make_tokens_with_fixed_form(url: str, form: Form, access: HttpClientSettings) -> AccessTokens:
    return AccessTokens(url, lambda _now_s: form, access)


def _secret(options: OauthOptions, name: str, base: Path) -> str:
    return read_secret(getattr(options, name), base, f"server.oauth.{name}", SECRET_BYTES_MAX)


def _service_account(spec: str, base: Path) -> ServiceAccount:
    option = "server.oauth.service_account"
    path = private_path(spec, base, option)
    data = read_private(spec, base, option, ACCOUNT_BYTES_MAX)
    try:
        account = msgspec.json.decode(text_of(data), type=ServiceAccount)
        account.form("", "", "", time.time())  # signs, so a damaged key is found now
    except (msgspec.DecodeError, ValueError, JoseError) as error:
        raise ConfigurationError(
            f"{option}: {path} is not a service account's key file",
            advice="create a key of the type JSON, and put the whole file there",
        ) from error
    return account
