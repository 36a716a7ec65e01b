"""Reads delivered emails."""

import re
from email.message import EmailMessage


def text_of(message: EmailMessage, kind: str = "plain") -> str:
    text = message.get_body((kind,))
    assert text is not None
    return str(text.get_content())


def pin_in(message: EmailMessage) -> str:
    (pin,) = re.findall(r"PIN: ([0-9]{4,16})$", text_of(message), re.MULTILINE)
    assert isinstance(pin, str)
    return pin
