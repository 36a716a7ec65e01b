"""Emailed links to the portal, for users who have no working factor or who lack a required PIN.

A link's secret is generated when a connector takes the email, and stays in the outbox until the email is sent. After
that the state has only its digest. Email scanners open links, so opening one changes nothing. Pressing the button binds
the link to that browser until a device is confirmed, so a user who closes the page halfway can start again.

A user who has a factor and only lacks a PIN gets a link that can only set a PIN. It also requires a code or a call.
Otherwise access to the mailbox would be enough to choose the user's PIN.
"""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from hashlib import blake2b
from hmac import compare_digest
from typing import Final

from msgspec.structs import replace

from cluster.state.break_in import exposure
from cluster.state.challenges.records import LEASE_OF
from cluster.state.core import expiring, features
from cluster.state.core.context import Context, Reads
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.mail.records import Mail, MailKind
from cluster.state.sessions import sessions
from cluster.state.sessions.records import BROWSER_BYTES, LINKS, LINKS_MAX, Link, Proof
from cluster.state.settings.records import SETTINGS, OathPin
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.records import PINS
from cluster.state.users import blocks
from cluster.state.users.group_methods import methods_of
from cluster.state.users.own_access import access_of, end_link, write_access
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS

RANDOM_BYTES: Final = 32  # drawn by the service for each TakeMail
_SECRET_BYTES: Final = 20
_LENGTH: Final = expiring.MINUTE_BYTES + _SECRET_BYTES


def text_of(secret: bytes) -> str:
    """Encode a link's secret for its URL."""
    return urlsafe_b64encode(secret).decode("ascii")


def secret_of(text: str) -> bytes:
    """Decode the secret in a link. Returns an empty value if it is malformed; some email clients truncate URLs."""
    try:
        return urlsafe_b64decode(text) if len(text) == len(text_of(bytes(_LENGTH))) else b""
    except ValueError:
        return b""


def find_usable(reads: Reads, key: bytes, browser: bytes, now_ms: int) -> Link | None:
    """The link, if it works in this browser. `browser` is a digest."""
    link = reads.read(LINKS, key)
    if link is None or now_ms >= link.until_ms or len(browser) != BROWSER_BYTES:
        return None
    if exposure.is_exposed(reads, link):
        return None
    if link.holder and not compare_digest(link.holder, browser):
        return None
    key = link.user_id.encode()
    user = reads.read(USERS, key)
    is_barred = user is None or not user.enabled or blocks.is_blocked(reads, key, now_ms)
    return None if is_barred or not is_needed(reads, key, now_ms, for_pin=link.for_pin) else link


def usable_for_pin(reads: Reads, key: bytes, browser: bytes, user_id: str, context: Context) -> Link | None:
    """The link, if this user may set a PIN with it in this browser."""
    link = find_usable(reads, key, browser, context.now_ms) if context.rules.own.enrolment else None
    return link if link is not None and link.for_pin and link.user_id == user_id else None


def is_needed(reads: Reads, key: bytes, now_ms: int, *, for_pin: bool) -> bool:
    """Whether the user lacks what the link is for."""
    has_factor = working_factors.has_any(reads, key, now_ms) and not exposure.recovery_of(reads, key).needs_link
    return has_factor and may_choose_pin(reads, key) if for_pin else not has_factor


def lacks_pin(reads: Reads, key: bytes) -> bool:
    """Whether the user needs a PIN, and has none."""
    return reads.read_packed(PINS, key) is None and needs_pin(reads, key)


def may_choose_pin(reads: Reads, key: bytes) -> bool:
    """Whether the user needs a PIN, and has none that is known to work.

    An imported PIN may be empty or have letters, which its hash does not show. A link can replace it until it is used.
    """
    pin = reads.read(PINS, key)
    return (pin is None or pin.imported) and needs_pin(reads, key)


def needs_pin(reads: Reads, key: bytes) -> bool:
    settings = reads.read(SETTINGS, SINGLE)
    details = reads.read(USER_DETAILS, key) or NOBODY
    is_required = settings is not None and settings.oath_pin == OathPin.REQUIRED
    return is_required or (details.pin_mode and not methods_of(reads, details).isdisjoint(LEASE_OF))


def needed_mail_kind(reads: Reads, key: bytes, now_ms: int) -> MailKind | None:
    """Return the kind of email whose link the user needs in order to sign in, or None if nothing is missing."""
    if is_needed(reads, key, now_ms, for_pin=False):
        return MailKind.ENROLMENT
    return MailKind.CHOOSE_PIN if may_choose_pin(reads, key) else None


def is_due(reads: Reads, user_id: str, context: Context, *, for_pin: bool = False) -> bool:
    """Whether an email with a link is still needed, given the settings and the user's current factors."""
    return context.rules.own.enrolment and is_needed(reads, user_id.encode(), context.now_ms, for_pin=for_pin)


def hold(transaction: Transaction, key: bytes, link: Link, browser: bytes) -> None:
    transaction.write(LINKS, key, replace(link, holder=browser))


def with_link(transaction: Transaction, mail_id: bytes, mail: Mail, context: Context) -> Mail:
    """Return the email with the secret of a new link, which replaces the user's previous link.

    An email that may already have been sent keeps its link. An older node supplies no random bytes, so no link is
    added.
    """
    earlier = transaction.read(LINKS, expiring.key_of(mail.link)) if mail.link else None
    if earlier is not None and not exposure.is_exposed(transaction, earlier):
        return mail
    if len(context.generated) != RANDOM_BYTES or transaction.count(LINKS) >= LINKS_MAX:
        return mail
    drawn = blake2b(mail_id, key=context.generated, digest_size=_SECRET_BYTES).digest()
    return replace(mail, link=put(transaction, mail.user_id, drawn, context, for_pin=mail.kind is MailKind.CHOOSE_PIN))


def put(
    transaction: Transaction, user_id: str, drawn: bytes, context: Context, *, for_pin: bool, shown: bool = False
) -> bytes:
    """Replace the user's link, and end the sessions that earlier links have opened.

    Returns the new link's secret: a minute, and the `drawn` bytes.
    """
    until_ms = context.now_ms + context.rules.own.link_ms
    secret = expiring.minute_after(until_ms) + drawn
    end_link(transaction, user_id)
    if context.command_version >= features.REVOCATION:
        sessions.end_those(transaction, user_id, lambda _, each: each.proof is Proof.LINK or each.for_pin)
    key = expiring.key_of(secret)
    transaction.write(
        LINKS, key, Link(user_id, until_ms, for_pin=for_pin, shown=shown, stamp=exposure.stamp_of(transaction))
    )
    write_access(transaction, user_id, replace(access_of(transaction, user_id), link=key))
    return secret


def derive_secret(reads: Reads, client: str, request_id: str, user_id: str) -> bytes:
    """The random part of a link that is shown. It is derived from the request, so a retry gets the same one."""
    return sessions.secret_of(reads, client, f"link {request_id} {user_id}", b"")[:_SECRET_BYTES]
