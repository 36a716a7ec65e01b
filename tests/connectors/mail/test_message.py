"""Messages: valid addresses, and identical copies."""

import email.policy
from email import message_from_bytes
from email.headerregistry import Address

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from connectors.mail.message import Letterhead, compose, message_id, parse_address
from connectors.mail.templates import Text

HEADERS = {"From", "To", "Reply-To", "Subject", "Date", "Message-ID"} | {
    "Auto-Submitted",
    "X-Auto-Response-Suppress",
    "MIME-Version",
    "Content-Type",
}
HEAD = Letterhead(Address("Wächter, der", "watchword", "example.org"), Address("", "helpdesk", "example.org"))
ANNA = Address("", "anna", "example.org")


@pytest.mark.parametrize(
    ("text", "address"),
    [
        ("anna@example.org", "anna@example.org"),
        ("Anna Müller <anna@example.org>", "anna@example.org"),
        ('"Müller, Anna" <anna@example.org>', "anna@example.org"),
        ("anna@müller.example", "anna@xn--mller-kva.example"),
        ("änna@example.org", "änna@example.org"),
        ("anna@weiß.example", None),  # not the same domain as weiss.example
        ("anna@xn--wei-7ka.example", "anna@xn--wei-7ka.example"),
        ("a,b@example.org", None),
        ("a@example.org, b@example.org", None),
        ("anna@example.org (comment)", None),
        ("anna@example.org>\r\nRCPT TO:<b@example.org", None),
        ("@example.org", None),
        ("anna@", None),
        ("anna@[192.0.2.1]", None),
        ("anna", None),
        ("anna@" + "b" * 70 + ".org", None),
        # Characters that become others in ASCII, and encoded words that the library would decode.
        ("anna@example.com，=?utf-8?q?a=0d=0a=0d=0aPay_here?=", None),
        ("anna@example.com，b.org", None),
        ("a@［1.org", None),
        ("=?utf-8?q?b=40example.org=3e?=@example.org", None),
    ],
)
def test_only_single_plain_addresses_are_valid(text: str, address: str | None) -> None:
    found = parse_address(text)
    assert (found.addr_spec if found else None) == address


@settings(max_examples=40, deadline=None)
@given(st.text(max_size=60), st.text(max_size=200), st.from_regex(r"[^\s@<>]{1,20}@[^\s@<>]{1,20}", fullmatch=True))
def test_no_name_becomes_a_header(subject: str, plain: str, to: str) -> None:
    address = parse_address(to)
    if address is None:
        return
    text = Text(" ".join(subject.split()), plain, f"<p>{plain}</p>")
    policy = email.policy.SMTP if address.addr_spec.isascii() else email.policy.SMTPUTF8  # as in the delivery
    sent = compose(text, address, HEAD, message_id("ab" * 16, "cd" * 16), 1_800_000_000_000).as_bytes(policy=policy)
    read = message_from_bytes(sent, policy=email.policy.default)
    assert sorted(read.keys()) == sorted(HEADERS)
    assert len(read["To"].addresses) == 1


def test_a_second_copy_has_the_same_bytes() -> None:
    text = Text("Grüße", "Text\n", "<p>Text</p>")
    first, second = (
        compose(text, ANNA, HEAD, message_id("ab" * 16, "cd" * 16), 1_800_000_000_123).as_bytes() for _ in range(2)
    )
    assert first == second
    assert b"Message-ID: <" + b"ab" * 16 + b"@" + b"cd" * 16 + b".watchword>" in first.replace(b":\r\n ", b": ")
