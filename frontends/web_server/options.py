"""The options of `watchword web`, each with its range. docs/site-reference.md explains them."""

from typing import Annotated, Literal

from msgspec import Meta, Struct

from connectors.configuration import Secret
from connectors.look import Accent, HelpUrl
from frontends.api.options import ApiOptions
from frontends.app.options import AppOptions
from frontends.console.options import ConsoleOptions
from frontends.entra.options import EntraOptions
from frontends.mailbox.options import MailboxOptions
from frontends.oidc.options import OidcOptions
from frontends.plugins.options import PluginsOptions
from frontends.portal.options import PortalOptions
from frontends.saml.options import SamlOptions
from frontends.web_applications import SESSION_LIFETIME_S, SessionSeconds

UNIX = "unix:"  # in `listen`, it precedes the path of a socket that only a proxy can reach
Text = Annotated[str, Meta(max_length=100)]


class WebOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """The options at the top of the file, and a table for each service."""

    listen: Annotated[tuple[str, ...], Meta(min_length=1, max_length=16)]
    base: Annotated[str, Meta(pattern=r"^https://[a-z0-9.-]+(:[0-9]{1,5})?\Z", max_length=255)]
    profile: str
    state_keys: Annotated[tuple[Secret, ...], Meta(min_length=1, max_length=2)]
    certificate_file: str = ""
    key: Annotated[str, Meta(pattern=r"^((file|credential):.+)?\Z")] = ""
    proxies: Annotated[tuple[str, ...], Meta(max_length=256)] = ()
    posts_per_second: Annotated[int, Meta(ge=1, le=10_000)] = 10
    organisation: Text = ""
    contact: Text = ""
    logo: str = ""
    logo_has_name: bool = False
    accent_color: Accent = ""
    help_url: HelpUrl = ""
    translations: str = ""
    pins: bool = False
    session_lifetime_s: SessionSeconds = SESSION_LIFETIME_S
    portal_elsewhere: bool = False  # another program serves the portal under `base`
    log_level: Literal["debug", "info", "warning", "error"] = "info"
    entra: EntraOptions | None = None
    plugins: PluginsOptions | None = None
    oidc: OidcOptions | None = None
    saml: SamlOptions | None = None
    portal: PortalOptions | None = None
    console: ConsoleOptions | None = None
    api: ApiOptions | None = None
    app: AppOptions | None = None
    mailbox: MailboxOptions | None = None
