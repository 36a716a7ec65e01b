"""Reads Portable Symmetric Key Containers (PSKC, RFC 6030): tokens' secrets in XML, mostly encrypted.

python-pskc decodes them, including drafts of the RFC. Dangerous XML (see `xml_text`) and key derivations that would
take hours are refused first.
"""

import io
import re
from base64 import b32decode, b64decode, b64encode
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import UTC, datetime
from typing import Final
from xml.etree import ElementTree as ET

from pskc import PSKC
from pskc.encryption import KeyDerivation
from pskc.exceptions import PSKCError
from pskc.key import Key

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.line_lists import lines_in_words
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.formats import privacyidea, xml_text
from connectors.imports.tokens.model import (
    ALGORITHMS,
    ASK_FOR_ALGORITHM,
    NO_DEFAULTS,
    PERIOD_S,
    SHA2_SECRET_BYTES,
    TYPES,
    UNKNOWN,
    FoundToken,
    RevokedRow,
    TokenDefaults,
    TokenFile,
    TokenMapping,
    algorithm_of,
    valid,
)
from connectors.messages import joined, labeled, worded
from watchword.v1.administration_pb2 import TOKEN_TYPE_TOTP

ITERATIONS_MAX: Final = 10_000_000
SHA1_BYTES: Final = 20
COUNTER_BYTES: Final = 8  # a counter with this many ASCII digits cannot be binary: no token is pressed that often
IDENTIFIER_CHARACTERS: Final = 12  # a YubiKey may type these before the code, and count them in its length
OTHER_ROOTS: Final = {
    "TKNBatch": (worded("these are RSA SecurID tokens"), worded("ask for OATH tokens")),
    "Workbook": (worded("this is a spreadsheet in XML"), worded("open it in Excel, and save it as .xlsx")),
}
_UNCLEAR_COUNTER: Final = worded(
    "encrypted counters are read as digits, but may be higher; if codes are rejected, use `watchword token resync`"
)
_HEX: Final = re.compile("(?:[0-9A-Fa-f]{8}){4,}")
_BASE32: Final = re.compile("(?:[A-Z2-7]{8}){4,}")
_USER: Final = re.compile(r"(?:^|,)\s*(?:UID|CN)=((?:\\.|[^\\,=])+)", re.IGNORECASE)
_ESCAPED: Final = re.compile(r"\\(.)")


def recognizes(file: SourceFile) -> bool:
    return xml_text.is_xml(file)


def read(file: SourceFile, mapping: TokenMapping) -> TokenFile:
    if xml_text.root_of(file).lower() in ("html", "table"):  # some programs call it .xls
        raise FileRefused(
            worded("%(name)s is a web page", name=file.name), advice=worded("open it in Excel, and save it as .xlsx")
        )
    found = TokenFile("XML", [])
    text = file.text(xml_text.FILE_BYTES_MAX)
    found.found += tokens_in_container(
        text, key=mapping.key, password=mapping.password, defaults=mapping.defaults, warn=found.warnings.append
    )
    if xml_text.root_of(file) == privacyidea.ROOT:
        found.warnings.append(privacyidea.WITHOUT_STATES)
    sha1 = (token for token in valid(found.found) if token.algorithm == ALGORITHMS["sha1"])
    if not mapping.defaults.algorithm and (
        lines := [each.line for each in sha1 if len(each.secret) in SHA2_SECRET_BYTES]
    ):
        what = worded("SHA1 is used, but secrets of this length are usually for SHA256 or SHA512")
        found.warnings.append(labeled(lines_in_words(lines), joined("; ", (what, ASK_FOR_ALGORITHM))))
    return found


def tokens_in_container(
    text: str,
    *,
    key: bytes | None = None,
    password: str = "",
    defaults: TokenDefaults = NO_DEFAULTS,
    warn: Callable[[str], None] = lambda _warning: None,
) -> Iterator[FoundToken | Problem]:
    """Yield the tokens in a container. Raises FileRefused.

    `key` is a pre-shared key, and `password` is one to derive the key from. If both are given, the file decides.
    """
    data, elements = xml_text.check_xml(text)
    if elements.root == privacyidea.ROOT:
        data, elements = xml_text.check_xml(privacyidea.as_pskc(data).decode())
    if elements.root in OTHER_ROOTS:
        what, advice = OTHER_ROOTS[elements.root]
        raise FileRefused(what, advice=advice)
    if elements.found["KeyProperties"]:
        raise FileRefused(
            worded("its keys share their settings in KeyProperties, as in a draft of PSKC, which is not supported"),
            advice=worded("ask for PSKC as in RFC 6030, or for a CSV file with serial numbers, secrets and settings"),
        )
    try:
        if b"<!--" in data or b"<?" in data:  # python-pskc parses with lxml, and would end a value at a comment
            data = ET.tostring(ET.fromstring(data))  # noqa: S314 - it has been checked
        container = PSKC(io.BytesIO(data))
        _unlock(container, elements.found, key, password)
    except (PSKCError, SyntaxError, ValueError, TypeError, LookupError, OverflowError) as error:
        raise FileRefused(
            worded("this XML is not a valid PSKC key container (%(error)s)", error=type(error).__name__),
            advice=worded("ask for PSKC (RFC 6030), or for a CSV file with serial numbers and secrets"),
        ) from None
    now = datetime.now(UTC)
    # The device's own PIN is stored like a key, but is not a token.
    tokens = [
        (number, each) for number, each in enumerate(container.keys, 1) if not str(each.algorithm).endswith(":pin")
    ]
    keys = Counter(each.serial for _, each in tokens)
    counters = EncryptedCounters(data, container) if elements.found["EncryptedValue"] > len(tokens) else None
    if counters and counters.unclear:
        warn(labeled(lines_in_words(counters.unclear), _UNCLEAR_COUNTER))
    for number, pskc_key in tokens:
        found = _token(number, pskc_key, defaults, now)
        if isinstance(found, FoundToken) and counters and number in counters.corrected:
            found = replace(found, counter=counters.corrected[number])
        if isinstance(found, FoundToken) and keys[pskc_key.serial] > 1 and pskc_key.crypto_module:
            # The crypto module tells apart the keys of one device, such as the two slots of a YubiKey.
            found = replace(found, serial=f"{found.serial}-{pskc_key.crypto_module}")
        # A vendor names the device that holds the key. privacyIDEA gives a serial number to apps, too.
        if isinstance(found, FoundToken) and pskc_key.serial and elements.root != privacyidea.ROOT:
            found = replace(found, hardware=True)
        yield _revoke_if_expired(found, pskc_key, now) if isinstance(found, FoundToken) else found


def _unlock(container: PSKC, elements: Counter[str], key: bytes | None, password: str) -> None:
    encryption = container.encryption
    if not elements["EncryptedValue"] and not (encryption.algorithm and elements["ValueDigest"]):  # as in the drafts
        return
    if "rsa" in str(encryption.algorithm).rpartition("#")[2]:
        raise FileRefused(
            worded("the file is encrypted for a certificate, which is not supported"),
            advice=worded("ask for a file with a password or a shared key"),
        )
    if str(encryption.algorithm).endswith("-cbc") and elements["ValueMAC"] < elements["EncryptedValue"]:
        raise FileRefused(
            worded("its encrypted values have no MAC (RFC 6030, section 6.1.1)"),
            advice=worded("they may have been tampered with; ask for a file with MACs"),
        )
    if key is not None and not (password and encryption.derivation.algorithm):
        encryption.key = key
    elif not password:
        raise FileRefused(
            worded("the file is encrypted"), advice="give its password with --password, or its key with --key"
        )
    elif (encryption.derivation.pbkdf2_iterations or 0) * _blocks(encryption.derivation) > ITERATIONS_MAX:
        raise FileRefused(
            worded("its key needs more than %(limit)s PBKDF2 iterations", limit=format(ITERATIONS_MAX, ",")),
            advice=worded("ask for a file with fewer"),
        )
    else:
        encryption.derive_key(password)


def _blocks(derivation: KeyDerivation) -> int:
    """How many times, at most, PBKDF2 runs all its iterations for a key of this length (RFC 8018, section 5.2)."""
    return -(-(derivation.pbkdf2_key_length or 1) // SHA1_BYTES)


def _forbidden(key: Key, now: datetime) -> str:
    """Return why the key's policy forbids its use (RFC 6030, sections 4.3.1 and 5), or ""."""
    policy = key.policy
    if policy.unknown_policy_elements:
        return worded("it has conditions of use that are not supported")
    if policy.key_usage and "OTP" not in policy.key_usage:
        return worded(
            "it may be used for %(key_usage)s only, not for one-time codes", key_usage=", ".join(policy.key_usage)
        )
    if policy.number_of_transactions is not None:
        return worded(
            "it may be used %(number_of_transactions)s times only, which Watchword cannot enforce",
            number_of_transactions=policy.number_of_transactions,
        )
    if policy.pin_usage not in (None, "Local"):
        return worded("its codes need the token's own PIN, which is not supported")
    for start in (policy.start_date, key.start_date):
        if start is not None and now < _assume_utc(start):
            return worded("the token is not valid until %(start)s", start=format(start, "%Y-%m-%d"))
    return ""


def _revoke_if_expired(token: FoundToken, key: Key, now: datetime) -> FoundToken | RevokedRow:
    for expiry in (key.policy.expiry_date, key.expiry_date):
        if expiry is not None and _assume_utc(expiry) < now:
            what = worded("the token expired on %(expiry)s", expiry=format(expiry, "%Y-%m-%d"))
            return RevokedRow(token.line, what, token)
    return token


def _assume_utc(moment: datetime) -> datetime:
    return moment if moment.tzinfo else moment.replace(tzinfo=UTC)


def _token(number: int, key: Key, defaults: TokenDefaults, now: datetime) -> FoundToken | Problem:
    # Drafts of the RFC use other prefixes, and HMAC-SHA1 for HOTP.
    name = re.split(r"[:#/]", str(key.algorithm))[-1].lower().removeprefix("oath-")
    name, _, function = ("hotp" if name == "hmac-sha1" else name).partition("-")  # some write totp-sha256
    kind = TYPES.get(name)
    algorithm = algorithm_of(key.algorithm_suite or function or defaults.algorithm or "sha1")
    if kind is None or algorithm is None or (key.response_encoding or "DECIMAL").upper() != "DECIMAL":
        return Problem(number, worded("the token is neither HOTP nor TOTP with decimal codes"))
    if key.response_check:
        return Problem(number, worded("its codes end with a check digit, which is not supported"))
    if forbidden := _forbidden(key, now):
        return Problem(number, forbidden)
    try:
        secret = key.secret
        counter = key.counter
        interval = key.time_interval
        last_step = key.time_offset or 0
        drift = key.time_drift or 0
    except PSKCError, ValueError, TypeError, OverflowError:
        return Problem(
            number, worded("its secret can't be decrypted: the password or key is wrong, or the file was changed")
        )
    if not secret:
        return Problem(number, worded("the token has no secret"))
    digits = key.response_length or int(defaults.digits or 6)
    found = FoundToken(
        number,
        _as_written(bytes(secret)),
        user_in(key.key_userid or key.device_userid or ""),
        key.serial or key.id or "",
        kind,
        algorithm,
        digits - IDENTIFIER_CHARACTERS if digits > IDENTIFIER_CHARACTERS else digits,
        (interval or UNKNOWN) if kind == TOKEN_TYPE_TOTP else 0,
        counter or 0,
        # privacyIDEA writes its description as the manufacturer.
        remarks=(key.friendly_name or "", key.manufacturer or "", key.model or ""),
    )
    if kind != TOKEN_TYPE_TOTP or (interval or 0) < 0:
        return found
    # Some vendors write a time that is not that of the last code.
    is_used = 0 < last_step <= now.timestamp() // (interval or PERIOD_S)
    return replace(found, last_step=last_step if is_used else None, drift_steps=drift)


def user_in(text: str) -> str:
    """Return the username in a distinguished name. Any other text is returned as it is."""
    named = _USER.search(text)
    return _ESCAPED.sub(r"\1", named[1].strip()) if named else text


def _as_written(secret: bytes) -> bytes:
    """Decode hexadecimal or base32 that a vendor has written instead of base64. No real secret looks like these."""
    text = b64encode(secret).decode()
    if _HEX.fullmatch(text):
        return bytes.fromhex(text)
    if _BASE32.fullmatch(text):
        return b32decode(text)
    # Such a text may also be inside the base64. One without letters is more likely a test secret such as 1234567890.
    inner = secret.decode("ascii", "replace")
    if _BASE32.fullmatch(inner) and any(map(str.isalpha, inner)):
        return b32decode(inner)
    return bytes.fromhex(inner) if _HEX.fullmatch(inner) and any(map(str.isalpha, inner)) else secret


class EncryptedCounters:
    """The encrypted counters of an unlocked container, by key number (counted from 1).

    RFC 6030 does not say whether they are binary or ASCII digits. The library decides for each counter alone, so it
    mistakes the byte 53 for the digit 5, but a file uses one form throughout. `corrected` has the counters that the
    library misreads, and `unclear` the keys whose counters could be either.
    """

    def __init__(self, data: bytes, container: PSKC) -> None:
        keys = ET.fromstring(data).findall(".//{*}Key")  # noqa: S314 - `xml_text` refuses document types
        values = {number: key.find(".//{*}Counter/{*}EncryptedValue") for number, key in enumerate(keys, 1)}
        try:
            plain = {number: _decrypt_value(value, container) for number, value in values.items() if value is not None}
        except PSKCError, ValueError, TypeError:
            plain = {}  # each token is refused then
        digits = {number: value for number, value in plain.items() if value.isdigit()}
        are_bytes = (
            len(digits) < len(plain)
            and all(len(value) < COUNTER_BYTES for value in digits.values())
            and len(keys) == len(container.keys)
        )
        self.corrected = {number: int.from_bytes(value, "big") for number, value in digits.items() if are_bytes}
        self.unclear = [] if are_bytes else [number for number, value in digits.items() if value.strip(b"0")]


def _decrypt_value(value: ET.Element, container: PSKC) -> bytes:
    method = value.find("{*}EncryptionMethod")
    algorithm = None if method is None else method.get("Algorithm")
    return bytes(container.encryption.decrypt_value(b64decode(value.findtext(".//{*}CipherValue", "")), algorithm))
