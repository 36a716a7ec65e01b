"""The options of the SMS connector, each with its range. docs/site-reference.md explains them."""

import re
from typing import Annotated, Any, Literal

from msgspec import Meta, Struct, field

from connectors.configuration import ConnectorOptions, Secret
from connectors.languages import Language
from connectors.outgoing import Proxy

Line = Annotated[str, Meta(pattern=r"^[^\x00-\x1f\x7f]*$", max_length=256)]
# A number, or a name of up to 11 characters, as networks allow it.
Sender = Annotated[str, Meta(pattern=r"^(\+?[0-9]{3,15}|[A-Za-z0-9 ._-]{1,11})$")]
_HOST = r"^[A-Za-z0-9._:\[\]-]{1,260}$"
Host = Annotated[str, Meta(pattern=_HOST)]
# SMPP limits its strings to 5 to 15 characters, but providers issue longer ones.
SmppString = Annotated[str, Meta(pattern=r"^[ -~]*$", max_length=64)]
Byte = Annotated[int, Meta(ge=0, le=255)]
# Stricter than Language, because a message under a name such as "german" would never be chosen.
LanguageCode = Annotated[str, Meta(pattern=r"^[A-Za-z]{2,3}(-[A-Za-z0-9]{1,8})*$", max_length=35)]
Pattern = Annotated[str, Meta(max_length=256)]


class SmppOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[smpp] A message center that speaks SMPP 3.4. `host` is one host or a list, each as HOST or HOST:PORT."""

    host: str | Annotated[list[Host], Meta(min_length=1, max_length=8)]
    system_id: Annotated[str, Meta(pattern=r"^[ -~]+$", max_length=64)]
    password: Secret
    port: Annotated[int, Meta(ge=1, le=65_535)] = 2775
    system_type: SmppString = ""
    service_type: SmppString = ""
    tls: bool = True
    ca_file: str = ""
    bind: Literal["transceiver", "transmitter", "separate"] = "transceiver"
    enquire_link_s: Annotated[float, Meta(ge=1, le=3600)] = 30.0
    long_texts: Literal["parts", "payload"] = "parts"
    sender_ton: Byte | None = None
    sender_npi: Byte | None = None

    def __post_init__(self) -> None:
        # msgspec corrupts memory if a string with a pattern is in a union with a list.
        if isinstance(self.host, str) and not re.match(_HOST, self.host):
            raise ValueError("host is neither HOST nor HOST:PORT")


class HttpOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[http] A provider or gateway with an HTTP interface.

    In `fields` and `headers`, these stand for values: {to}, {digits} (the number without +), {sender},
    {sender_digits}, {text}, {password}. `unicode_fields` are added for a text that is not in the GSM alphabet.
    """

    url: Annotated[str, Meta(pattern=r"^https?://[^\s{}]{1,2000}$")]
    fields: dict[str, Any]
    send_as: Literal["form", "json", "query"] = "form"
    headers: dict[str, Line] = field(default_factory=dict)
    user: Line = ""
    password: Secret | None = None
    unicode_fields: dict[str, Any] = field(default_factory=dict)
    success: Pattern = ""
    failure: Pattern = ""
    throttled_codes: list[int] = field(default_factory=list)
    invalid_number_codes: list[int] = field(default_factory=list)
    proxy: Proxy = ""
    ca_file: str = ""
    unencrypted: bool = False


class AccountOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[[account]] The sender and provider for some countries. Without `smpp` and `http`, the default one is used."""

    countries: Annotated[list[Annotated[str, Meta(pattern=r"^([A-Z]{2}|001)$")]], Meta(min_length=1)]
    sender: Sender
    smpp: SmppOptions | None = None
    http: HttpOptions | None = None


class Options(ConnectorOptions, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The options at the top of the file. Either `smpp` or `http` is needed."""

    sender: Sender
    account: Annotated[list[AccountOptions], Meta(max_length=100)] = field(default_factory=list)
    smpp: SmppOptions | None = None
    http: HttpOptions | None = None
    language: Language = "en"
    texts: dict[LanguageCode, Line] = field(default_factory=dict)
    reply_texts: dict[LanguageCode, Line] = field(default_factory=dict)
    timeout_s: Annotated[float, Meta(ge=1, le=60)] = 10.0
    at_once: Annotated[int, Meta(ge=1, le=100)] = 20
