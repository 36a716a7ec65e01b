"""Interprets a mail server's refusals: whether to retry, and what to tell the administrator. Pure.

A result never quotes the server's text, since that could name the user or quote the message.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

PERMANENT: Final = 500
# RFC 3463. Some servers write the code at the end of the text, as (#5.1.1).
_ENHANCED: Final = re.compile(r"^([245]\.[0-9]{1,3}\.[0-9]{1,3})\b|#([245]\.[0-9]{1,3}\.[0-9]{1,3})\b")
_PRIVATE: Final = re.compile(r".*@.*|^(?=.*[0-9=])(?=.*[A-Za-z]).{8,}")
TEXT_CHARACTERS_MAX: Final = 300
_ADDRESS: Final = re.compile(r"<[^>]*>|\S+@\S+")
# Codes that say that this mailbox or its domain does not exist, or takes no mail. Others with the same subjects are
# about the sender (5.1.7, 5.1.8) or a limit of the server's (5.1.90, 5.2.2).
_NO_MAILBOX: Final = {
    "5.1.1": "there is no such mailbox",
    "5.1.2": "there is no such domain",
    "5.1.3": "the address is malformed",
    "5.1.4": "the address fits several mailboxes",
    "5.1.6": "the mailbox has moved",
    "5.1.10": "there is no such mailbox, or its domain takes no mail",
    "5.2.1": "the mailbox is disabled",
}
_NO_MAILBOX_TEXT: Final = re.compile(
    r"\b(?:unknown|invalid|no such|unrouteable|non-?existent|bad) (?:\w+ )?(?:user|recipient|mailbox|address|account)"
    r"|\b(?:user|recipient|mailbox|address|account)\b.{0,40}"
    r"\b(?:unknown|not found|(?:does not|doesn't) exist|(?:is )?invalid|is disabled|no longer)|no mailbox here",
    re.IGNORECASE,
)
# Servers that reject unknown recipients at their edge, such as Exchange Online, write this with 5.4.1.
_RECIPIENT: Final = "recipient address rejected"
_MACHINE: Final = re.compile(
    r"\b(?:helo|ehlo|reverse (?:dns|lookup)|rdns|ptr|ip(?:v[46])? address|your ip|client host|your hostname)\b",
    re.IGNORECASE,
)
_SERVERS: Final = (
    (
        "it does not relay for this connector",
        re.compile(r"\brela[yi]|weiterleit|rcpthosts|accepted domain", re.IGNORECASE),
    ),
    ("the sender or this recipient is not verified there", re.compile("address is not verified", re.IGNORECASE)),
    ("it wants a login", re.compile(r"authenticat|\blog[ -]?in\b|logged in", re.IGNORECASE)),
    (
        "it refuses the sender",
        re.compile(
            r"\bsend ?as|\bsender|\bfrom address|mail from|return.path|\byour (?:account|address|mailbox)"
            r"|absender|expéditeur|remitente|remetente|mittente|afzender",
            re.IGNORECASE,
        ),
    ),
    ("it blocks this connector", re.compile(r"\bblock|banned|blacklist|denylist|reputation|\bspam", re.IGNORECASE)),
    ("it refuses this machine's name or address", _MACHINE),
)
_WAITS: Final = (
    ("server.user may not use the sender's mailbox", re.compile("mailbox logon failure", re.IGNORECASE)),
    ("it limits how much may be sent", re.compile(r"sending (?:limit|quota)|rate limit", re.IGNORECASE)),
    ("the sender's own mailbox is full", re.compile(r"Submission\.Exception:QuotaExceeded")),
    ("it wants a second try (greylisting)", re.compile(r"gr[ae]y.?list", re.IGNORECASE)),
    (
        "the mailbox is full",
        re.compile(r"mailbox (?:is )?full|over.?quota|quota exceeded|out of storage", re.IGNORECASE),
    ),
)
# Exchange Online has a limit for each mailbox and one for the tenant. Google has one for accounts and one for relays.
_DAILY_LIMIT: Final = re.compile(r"SubmissionQuotaExceeded|\bdaily (?:\w+ ){0,3}(?:limit|quota)", re.IGNORECASE)
DAILY_LIMIT: Final = "it limits how much may be sent in a day"
_BY_POLICY: Final = re.compile("did not meet the criteria|does not have access rights", re.IGNORECASE)
_APP_PASSWORD: Final = re.compile(r"\bapp(?:lication)?(?:[ -]specific)? password|authori[sz]ation code", re.IGNORECASE)
_BARRED: Final = re.compile(
    r"\b(?:account|user|mailbox) (?:is |has been )?(?:locked|suspended|disabled|blocked)", re.IGNORECASE
)
_ONLY_TOKENS: Final = frozenset({"5.7.30", "5.7.9", "5.7.14"})  # Microsoft's code, and two of Google's
_ONLY_TOKENS_WORDS: Final = ("basic authentication", "security defaults")
SEE_TEST: Final = "`watchword mail test` to this address shows the server's message"
NO_PASSWORDS: Final = (
    "this server takes no passwords: set up server.oauth instead of server.password, as docs/mail.md says"
)


@dataclass(frozen=True, slots=True)
class Refusal:
    """An interpreted refusal. If `final`, the email will never be accepted. `why` has the codes and the reason."""

    final: bool
    why: str
    at_daily_limit: bool = False


def codes_of(code: int, text: str) -> str:
    """Return the reply code with the enhanced status code, such as `550 5.1.1`."""
    return f"{code} {_find_enhanced_code(text)}".rstrip()


def without_private(text: str) -> str:
    """Remove email addresses and possible secrets from the server's text. It is shown only for a test email."""
    return " ".join(_PRIVATE.sub("…", word) for word in text[:TEXT_CHARACTERS_MAX].split())


def _find_enhanced_code(text: str) -> str:
    match = _ENHANCED.search(text)
    return match[1] or match[2] if match else ""


def interpret_refusal(code: int, text: str, sender: str = "") -> Refusal:
    """Interpret the refusal of one email.

    It is final only if it clearly says that this recipient can't receive email. Anything else may be a problem of the
    server, such as forbidden relaying, and no email should be lost before an administrator has corrected that. `sender`
    is the sender's address, or empty if that is also the recipient's.
    """
    text = text.replace(f"<{sender}>", "sender") if sender else text
    enhanced = _find_enhanced_code(text)
    words = _ADDRESS.sub("", text)
    codes = codes_of(code, text)
    if is_daily_limit(words):
        return Refusal(final=False, why=f"{codes}: {DAILY_LIMIT}", at_daily_limit=True)
    if code < PERMANENT:
        return _make_temporary_refusal(codes, _reason(_WAITS, words))
    if enhanced in {*_NO_MAILBOX, "5.4.1"} and _RECIPIENT in words.lower():
        return Refusal(final=True, why=codes)
    if reason := NO_PASSWORDS if takes_no_passwords(text) else _reason(_SERVERS, words):
        return _make_temporary_refusal(codes, reason)
    if enhanced in _NO_MAILBOX:  # only now: some servers give these codes for the sender's mailbox too
        return Refusal(final=True, why=codes)
    if enhanced in ("", "5.0.0", "5.1.0", "5.5.0", "5.7.17") and _NO_MAILBOX_TEXT.search(words):
        return Refusal(final=True, why=f"{codes}: there is no such mailbox")
    return _make_temporary_refusal(codes, _reason(_WAITS, words) or SEE_TEST)


def explain_refusal(why: str) -> str:
    """Add a description to the reason of a final refusal, if it has only codes."""
    enhanced = why.partition(" ")[2]
    meaning = _NO_MAILBOX.get(enhanced) or ("the server knows no such recipient" if enhanced == "5.4.1" else "")
    return f"{why}: {meaning}" if meaning else why


def _reason(known: Sequence[tuple[str, re.Pattern[str]]], words: str) -> str:
    return next((reason for reason, pattern in known if pattern.search(words)), "")


def _make_temporary_refusal(codes: str, reason: str) -> Refusal:
    return Refusal(final=False, why=f"{codes}: {reason}" if reason else codes)


def is_daily_limit(text: str) -> bool:
    """Whether the text says that the sender has used up the provider's limit for a day."""
    return _DAILY_LIMIT.search(text) is not None


def takes_no_passwords(text: str) -> bool:
    """Whether the text says that passwords are not accepted. A server may accept the login, and say so only later."""
    return any(words in text.lower() for words in _ONLY_TOKENS_WORDS)


def login_advice(text: str, *, with_token: bool) -> str:
    """What to do after a refused login."""
    if "SmtpClientAuthentication is disabled" in text:
        return "allow authenticated SMTP for this mailbox, as docs/mail.md says"
    if with_token:
        return "correct server.user, or the permissions for this mailbox, as docs/mail.md says"
    if _APP_PASSWORD.search(text):
        return "this account's own password is not taken: use an app password of it, or set up server.oauth"
    if _find_enhanced_code(text) in _ONLY_TOKENS or takes_no_passwords(text):
        return NO_PASSWORDS
    if _BY_POLICY.search(text):
        return "the provider forbids this login: allow SMTP for the account there, or set up server.oauth"
    if "unrecognized authentication type" in text.lower():
        return "let the server take passwords (Exchange: Basic authentication), or remove server.user"
    if _BARRED.search(text):
        return "the server has locked or disabled the account of server.user: ask its administrator"
    return "correct server.user and server.password; any label, space, quotation mark or long dash in its file counts"
