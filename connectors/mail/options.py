"""The options of the mail connector, each with its range. docs/site-reference.md explains them."""

from typing import Annotated, Literal

from msgspec import Meta, Struct, field

from connectors.configuration import ConnectorOptions, LeaseName, Secret
from connectors.languages import Language
from connectors.look import Accent, HelpUrl
from connectors.outgoing import Proxy, TimeoutS

Line = Annotated[str, Meta(pattern=r"^[^\x00-\x1f\x7f]*$", max_length=256)]


Https = Annotated[str, Meta(pattern=r"^(https://[^\s<>–—]{1,2000})?$")]


class OauthOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[server.oauth] Access tokens instead of a password. `token_url` and `scope` default to the provider's."""

    provider: Literal["microsoft", "google"]
    tenant: Annotated[str, Meta(pattern=r"^[A-Za-z0-9.-]{0,253}$")] = ""
    client_id: Line = ""
    client_secret: Secret | None = None
    refresh_token: Secret | None = None
    service_account: Secret | None = None
    token_url: Https = ""
    scope: Line = ""
    proxy: Proxy = ""
    ca_file: str = ""
    timeout_s: TimeoutS = 30.0


class ServerOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[server] The mail server. `port` defaults to 587 for "starttls", 465 for "first", and 25 for "none"."""

    host: Annotated[str, Meta(pattern=r"^[A-Za-z0-9._:-]{1,253}$")]
    port: Annotated[int, Meta(ge=1, le=65_535)] | None = None
    tls: Literal["starttls", "first", "none"] = "starttls"
    allow_plain: bool = False
    ca_file: str = ""
    user: Line = ""
    password: Secret | None = None
    oauth: OauthOptions | None = None
    connections: Annotated[int, Meta(ge=1, le=16)] = 3
    timeout_s: TimeoutS = 60.0


class EnrollmentOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[enrolment] The self-enrollment page. `allowed` defaults to true if there is a `url`."""

    url: Https = ""
    allowed: bool | None = None


class Options(ConnectorOptions, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The options at the top of the file."""

    sender: Line
    server: ServerOptions
    enrolment: EnrollmentOptions = field(default_factory=EnrollmentOptions)
    reply_to: Line = ""
    language: Language = "en"
    time_zone: Line = ""
    templates: str = ""
    organisation: Line = ""
    contact: Line = ""
    logo: str = ""
    logo_has_name: bool = False
    accent_color: Accent = ""
    help_url: HelpUrl = ""
    per_minute: Annotated[int, Meta(ge=1, le=60_000)] | None = None
    per_day: Annotated[int, Meta(ge=10, le=10_000_000)] | None = None
    lease: LeaseName = "mail"
