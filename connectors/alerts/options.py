"""The options of the alerts connector, each with its range. docs/site-reference.md explains them."""

from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from connectors.configuration import ConnectorOptions, Secret
from connectors.mail.options import Line, ServerOptions
from connectors.outgoing import Proxy, TimeoutS

Recipient = Annotated[str, Meta(pattern=r"^[^\s@,;<>]+@[^\s@,;<>]+\Z", max_length=254)]


class MailOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[mail] The options that alerts share with the mail connector."""

    sender: Line
    server: ServerOptions


class Options(ConnectorOptions, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The URLs `webhook` and `heartbeat` are secrets, because anyone who knows them can use them."""

    to: Annotated[tuple[Recipient, ...], Meta(max_length=16)] = ()
    webhook: Secret | None = None
    webhook_body: Annotated[str, Meta(max_length=8192)] = ""
    heartbeat: Secret | None = None
    collect_s: Annotated[int, Meta(ge=1, le=600)] = 60
    per_hour: Annotated[int, Meta(ge=4, le=120)] = 40
    ca_file: str = ""
    proxy: Proxy = ""
    timeout_s: TimeoutS = 10.0
    organization: Line = ""
    mail: MailOptions | None = None

    def __post_init__(self) -> None:
        if not (self.to or self.webhook or self.heartbeat):
            raise ValueError("at least one of to, webhook and heartbeat is required")
        if self.to and self.mail is None:
            raise ValueError("to needs the mail server in the table [mail]")
        if self.webhook_body:
            try:
                msgspec.json.decode(self.webhook_body)
            except msgspec.DecodeError, RecursionError:
                raise ValueError("webhook_body must be JSON, with {subject} and {text} inside its strings") from None
