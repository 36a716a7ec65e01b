"""LDAP requests as bytes, including those that no library would send."""

from frontends.ldap_proxy.frames import Message, element

WHO_AM_I = b"1.3.6.1.4.1.4203.1.11.3"
VERIFY_CREDENTIALS = b"1.3.6.1.4.1.4203.666.6.5"


def request(tag, body):
    return Message(b"\7", tag, body).encode()


def text(value):
    return element(0x04, value.encode())


def bind(name, password, method=0x80):
    return request(0x60, element(0x02, b"\3") + text(name) + element(method, password.encode()))


def extended(oid, value=None):
    return request(0x77, element(0x80, oid) + (b"" if value is None else element(0x81, value)))


def compare(name, attribute, value):
    return request(0x6E, text(name) + element(0x30, text(attribute) + text(value)))


def modify(name, *attributes, value="changed"):
    """Replace the values of these attributes."""
    values = element(0x31, text(value))
    changes = (element(0x30, element(0x0A, b"\2") + element(0x30, text(each) + values)) for each in attributes)
    return request(0x66, text(name) + element(0x30, b"".join(changes)))


SASL = bind("", "\4\5PLAIN", 0xA3)
NTLM = bind("NTLM", "NTLMSSP", 0x8A)
