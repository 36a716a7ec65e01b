"""Encrypted counters in PSKC. RFC 6030 doesn't say how they are written: some write bytes, and others digits.

The library decides for each counter alone, so that it takes the byte 53 for the digit 5. But a file has one way.
"""

from base64 import b64decode
from xml.etree import ElementTree as ET

from pskc import PSKC
from pskc.exceptions import PSKCError

COUNTER_BYTES = 8  # so many digits are no bytes: no token is pressed that often


class EncryptedCounters:
    """Those of one container, which is unlocked. Keys are counted from 1.

    `corrected`: the counters that the library misreads. `unclear`: the keys whose counters may be read both ways.
    """

    def __init__(self, data: bytes, container: PSKC) -> None:
        keys = ET.fromstring(data).findall(".//{*}Key")  # noqa: S314 - `elements_in` refuses document types
        values = {number: key.find(".//{*}Counter/{*}EncryptedValue") for number, key in enumerate(keys, 1)}
        try:
            plain = {number: _decrypted(value, container) for number, value in values.items() if value is not None}
        except (PSKCError, ValueError, TypeError):
            plain = {}  # each token is refused then
        digits = {number: value for number, value in plain.items() if value.isdigit()}
        are_bytes = (
            len(digits) < len(plain)
            and all(len(value) < COUNTER_BYTES for value in digits.values())
            and len(keys) == len(container.keys)
        )
        self.corrected = {number: int.from_bytes(value, "big") for number, value in digits.items() if are_bytes}
        self.unclear = [] if are_bytes else [number for number, value in digits.items() if value.strip(b"0")]


def _decrypted(value: ET.Element, container: PSKC) -> bytes:
    method = value.find("{*}EncryptionMethod")
    algorithm = None if method is None else method.get("Algorithm")
    return bytes(container.encryption.decrypt_value(b64decode(value.findtext(".//{*}CipherValue", "")), algorithm))
