"""The registered applications, with their secrets and redirect URIs."""

import base64
import hmac
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import unquote_plus, urlsplit

from connectors.configuration import read_secret_bytes
from frontends.errors import ConfigurationError
from frontends.oidc.options import OidcClientOptions
from frontends.web_applications import has_own_scheme

LOOPBACK_PORT = re.compile(r"\A(http://(?:127\.0\.0\.1|\[::1\]|localhost))(?::([0-9]{1,5}))?(?=[/?]|\Z)")
PORT_MAX = 65_535


@dataclass(frozen=True, slots=True)
class OidcClient:
    """A registered application. `secret` is empty for a public client, such as a browser or mobile app."""

    options: OidcClientOptions
    secret: bytes = field(repr=False)

    def needs_pkce(self, uri: str) -> bool:
        """Any app on a device can claim a scheme, and can extract a secret from the real app.

        Without `first_factor`, PKCE also keeps out ordinary applications, at which nobody might check a password.
        """
        return not self.secret or self.options.first_factor is None or has_own_scheme(uri)

    def may_redirect_to(self, uri: str) -> bool:
        """Whether the URI is registered. A native application may use any loopback port (RFC 8252, section 7.3)."""
        if uri in self.options.redirect_uris:
            return True
        found = None if self.secret else LOOPBACK_PORT.match(uri)
        if found is None or int(found[2] or 0) > PORT_MAX:
            return False
        return LOOPBACK_PORT.sub(r"\1", uri) in {LOOPBACK_PORT.sub(r"\1", each) for each in self.options.redirect_uris}


def browser_origins(clients: Iterable[OidcClient]) -> list[str]:
    """Return the origins of public clients, whose scripts may call the token endpoint."""
    public = (uri for client in clients if not client.secret for uri in client.options.redirect_uris)
    uris = (urlsplit(uri) for uri in public if not has_own_scheme(uri))
    default_ports = {"https": ":443", "http": ":80"}
    return sorted({f"{uri.scheme}://{uri.netloc.lower().removesuffix(default_ports[uri.scheme])}" for uri in uris})


def load_clients(options: Iterable[OidcClientOptions], directory: Path) -> dict[str, OidcClient]:
    """The clients by their id. Raises ConfigurationError."""
    clients: dict[str, OidcClient] = {}
    for client_options in options:
        where = f"oidc.clients: {client_options.id}"
        if client_options.id in clients:
            raise ConfigurationError(f"{where}: there are two clients of this id; rename one")
        secret = read_secret_bytes(client_options.secret, directory, where) if client_options.secret else b""
        clients[client_options.id] = OidcClient(client_options, secret)
    return clients


def authenticate_client(clients: Mapping[str, OidcClient], fields: Mapping[str, str], header: str) -> OidcClient | None:
    """Authenticate a token request's client by the secret in the header or form (RFC 6749, section 2.3.1).

    Returns None if authentication fails, or if the client uses both methods.
    """
    name, secret = credentials_in(fields, header)
    client = clients.get(name)
    if client is None or secret is None or not hmac.compare_digest(client.secret, secret.encode(errors="replace")):
        return None
    return client


def explain_failed_authentication(fields: Mapping[str, str], header: str) -> str:
    """The cause of a failed authentication. It depends only on the request, so the caller may be told."""
    if header and fields.get("client_secret"):
        return "the secret is in both the Authorization header and the form; send it only once"
    if credentials_in(fields, header)[1] is None:
        return "the Authorization header must be Basic, and have the same client_id as the form"
    return "the client or its secret is wrong"


def credentials_in(fields: Mapping[str, str], header: str) -> tuple[str, str | None]:
    """The client ID that a request claims, and its secret, which is None if it was not sent properly."""
    name = fields.get("client_id", "")
    secret = fields.get("client_secret", "")
    if not header:
        return name, secret
    kind, _, value = header.partition(" ")
    try:
        user, colon, password = base64.b64decode(value, validate=True).decode().partition(":")
    except ValueError:
        return name, None
    if kind.lower() != "basic" or not colon or secret or name not in ("", unquote_plus(user)):
        return unquote_plus(user), None
    return unquote_plus(user), unquote_plus(password)
