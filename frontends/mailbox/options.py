"""The options of `[mailbox]`, which `watchword up --web` writes."""

from msgspec import Struct


class MailboxOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """The `[mailbox]` table. `directory` holds the `*.eml` files, and the file `apps` users' authenticator secrets."""

    directory: str
    apps: str = ""
    demo_port: int = 0  # of the demo page on loopback, which has the operator's simulated passkey
    samples: bool = False
