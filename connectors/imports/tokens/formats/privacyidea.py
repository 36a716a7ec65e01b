"""Converts the key containers that privacyIDEA exports to standard PSKC (RFC 6030).

They have all names in lower case, the hash function in an attribute, the drift in seconds, and the last time step as a
counter.
"""

from contextlib import suppress
from typing import Final
from xml.etree import ElementTree as ET

from connectors.messages import worded

ROOT: Final = "keycontainer"
WITHOUT_STATES: Final = worded(
    "privacyIDEA's PSKC and CSV exports don't show which tokens are disabled or revoked, so these would"
    " work again; export in the default format instead, with `pi-tokenjanitor find export --file FILE`"
)
_NAMES: Final = {
    name.lower(): name
    for name in """
KeyContainer EncryptionKey KeyName MACMethod MACKey EncryptionMethod CipherData CipherValue KeyPackage DeviceInfo
Manufacturer SerialNo Key Issuer AlgorithmParameters ResponseFormat Suite Data Secret EncryptedValue ValueMAC Time
PlainValue TimeInterval Counter TimeDrift Version Algorithm Id Encoding Length
""".split()  # noqa: SIM905 - easier to read
}


def as_pskc(data: bytes) -> bytes:
    """`data` must have passed `xml_text.check_xml`."""
    root = ET.fromstring(data)  # noqa: S314 - it has no document type
    for element in root.iter():
        name = element.tag.rpartition("}")[2]
        element.tag = _NAMES.get(name, name)
        element.attrib = {_NAMES.get(each, each): value for each, value in element.attrib.items()}
        if element.tag == "Suite":
            element.text = element.get("hashalgo", element.text)
    for values in root.iter("Data"):
        interval, counter = (values.findtext(f"{name}/PlainValue", "") for name in ("TimeInterval", "Counter"))
        for time in values.iterfind("Time/PlainValue"):
            time.text = counter or "0"
        for drift in values.iterfind("TimeDrift/PlainValue"):
            seconds = drift.text
            drift.text = "0"
            with suppress(ValueError, ArithmeticError):  # tokens that were never used have none
                drift.text = str(round(float(seconds or 0) / int(interval)))
    return bytes(ET.tostring(root))
