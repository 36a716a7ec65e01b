"""Reads Portable Symmetric Key Containers (PSKC, RFC 6030): tokens' secrets in XML, mostly encrypted.

A library decodes them, also the drafts of the RFC. Dangerous files are refused before: see `xml_text`, and key
derivations that would take hours. SafeNet's own XML is read here, too.
"""

import io
import re
from base64 import b32decode, b64encode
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
from connectors.imports.problem_list import lines_in_words
from connectors.imports.tokens import privacyidea
from connectors.imports.tokens.encrypted_counters import EncryptedCounters
from connectors.imports.tokens.found import (
    ALGORITHMS,
    NOTHING_GIVEN,
    PERIOD_S,
    TYPES,
    UNKNOWN,
    FoundToken,
    Given,
    algorithm_of,
)
from connectors.imports.tokens.hints import said_in
from connectors.imports.tokens.xml_text import elements_in, in_utf_8
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP, TOKEN_TYPE_TOTP

FILE_BYTES_MAX: Final = 32 << 20
ITERATIONS_MAX: Final = 10_000_000
SHA1_BYTES: Final = 20
SHA256_BYTES: Final = 32
IDENTIFIER_CHARACTERS: Final = 12  # that a YubiKey may type before the code, and count as a part of it
SAFENET_ROOT: Final = "Tokens"
OTHER_ROOTS: Final = {
    "TKNBatch": ("these are tokens of RSA SecurID", "ask for OATH tokens"),
    "Workbook": ("this is a spreadsheet in XML", "open it in Excel, and save it as .xlsx"),
}
_UNCLEAR_COUNTER: Final = (
    "encrypted counters are read as digits, but may be higher; if codes are rejected, use `watchword token resync`"
)
_HEX: Final = re.compile("(?:[0-9A-Fa-f]{8}){4,}")
_BASE32: Final = re.compile("(?:[A-Z2-7]{8}){4,}")
_USER: Final = re.compile(r"(?:^|,)\s*(?:UID|CN)=((?:\\.|[^\\,=])+)", re.IGNORECASE)
_ESCAPED: Final = re.compile(r"\\(.)")


def tokens_in_container(
    data: bytes,
    *,
    key: bytes | None = None,
    password: str = "",
    given: Given = NOTHING_GIVEN,
    ask: Callable[[str], None] = lambda _question: None,
) -> Iterator[FoundToken | Problem]:
    """The tokens in a container. Raises FileRefused.

    `key`: a pre-shared key. `password`: from which the key is derived as the file says. If both are given, the file
    decides which one is used. `ask` gets what a person should look at.
    """
    data = in_utf_8(data)
    elements = elements_in(data)
    if elements.root == privacyidea.ROOT:
        data = privacyidea.as_pskc(data)
        elements = elements_in(data)
    if elements.root == SAFENET_ROOT:
        yield from _tokens_of_safenet(data, given)
        return
    if elements.root in OTHER_ROOTS:
        what, advice = OTHER_ROOTS[elements.root]
        raise FileRefused(what, advice=advice)
    if elements.found["KeyProperties"]:
        raise FileRefused(
            "its keys share their settings in KeyProperties, as in a draft of PSKC, which is not read",
            advice="ask for PSKC as in RFC 6030, or for a CSV file with serial numbers, secrets and settings",
        )
    try:
        container = PSKC(io.BytesIO(data))
        _unlock(container, elements.found, key, password)
    except (PSKCError, ValueError, TypeError, LookupError, OverflowError) as error:
        raise FileRefused(
            f"this XML is no key container (PSKC), or not as RFC 6030 has it ({type(error).__name__})",
            advice="ask for PSKC (RFC 6030), or for a CSV file with serial numbers and secrets",
        ) from None
    now = datetime.now(UTC)
    # A PIN that the device itself asks for is no token.
    tokens = [
        (number, each) for number, each in enumerate(container.keys, 1) if not str(each.algorithm).endswith(":pin")
    ]
    keys = Counter(each.serial for _, each in tokens)
    counters = EncryptedCounters(data, container) if elements.found["EncryptedValue"] > len(tokens) else None
    if counters and counters.unclear:
        ask(f"{lines_in_words(counters.unclear)}: {_UNCLEAR_COUNTER}")
    for number, each in tokens:
        found = _token(number, each, given, now)
        if isinstance(found, FoundToken) and counters and number in counters.corrected:
            found = replace(found, counter=counters.corrected[number])
        if isinstance(found, FoundToken) and keys[each.serial] > 1 and each.crypto_module:
            # A device with several keys, as the two slots of a YubiKey. The modules tell them apart.
            found = replace(found, serial=f"{found.serial}-{each.crypto_module}")
        yield found


def _unlock(container: PSKC, elements: Counter[str], key: bytes | None, password: str) -> None:
    encryption = container.encryption
    if not elements["EncryptedValue"] and not (encryption.algorithm and elements["ValueDigest"]):  # as in the drafts
        return
    if "rsa" in str(encryption.algorithm).rpartition("#")[2]:
        raise FileRefused(
            "the file is encrypted for a certificate, which is not supported",
            advice="ask for a file with a password or a shared key",
        )
    if str(encryption.algorithm).endswith("-cbc") and elements["ValueMAC"] < elements["EncryptedValue"]:
        raise FileRefused(
            "its encrypted values have no MAC (RFC 6030, section 6.1.1)",
            advice="somebody may have changed them: ask for a file with MACs",
        )
    if key is not None and not (password and encryption.derivation.algorithm):
        encryption.key = key
    elif not password:
        raise FileRefused("the file is encrypted", advice="give its password with --password, or its key with --key")
    elif (encryption.derivation.pbkdf2_iterations or 0) * _blocks(encryption.derivation) > ITERATIONS_MAX:
        raise FileRefused(
            f"its key needs more than {ITERATIONS_MAX:,} PBKDF2 iterations", advice="ask for a file with fewer"
        )
    else:
        encryption.derive_key(password)


def _blocks(derivation: KeyDerivation) -> int:
    """How many times, at most, PBKDF2 runs all its iterations for a key of this length (RFC 8018, section 5.2)."""
    return -(-(derivation.pbkdf2_key_length or 1) // SHA1_BYTES)


def _forbidden(key: Key, now: datetime) -> str:
    """Why the key must not be used here (RFC 6030, sections 4.3.1 and 5); "" if it may be."""
    policy = key.policy
    if policy.unknown_policy_elements:
        return "it has conditions of use that are not known here"
    if policy.key_usage and "OTP" not in policy.key_usage:
        return f"it may be used for {', '.join(policy.key_usage)} only, not for one-time codes"
    if policy.number_of_transactions is not None:
        return f"it may be used {policy.number_of_transactions} times only, which is not counted here"
    if policy.pin_usage not in (None, "Local"):
        return "its codes need a PIN of the token's own, which is not supported"
    for start, expiry in ((policy.start_date, policy.expiry_date), (key.start_date, key.expiry_date)):
        if start is not None and now < _in_utc(start):
            return f"the token is valid from {start:%Y-%m-%d} on"
        if expiry is not None and _in_utc(expiry) < now:
            return f"the token expired on {expiry:%Y-%m-%d}"
    return ""


def _in_utc(moment: datetime) -> datetime:
    return moment if moment.tzinfo else moment.replace(tzinfo=UTC)


def _token(number: int, key: Key, given: Given, now: datetime) -> FoundToken | Problem:
    # Drafts of the RFC have other beginnings, and HMAC-SHA1 for HOTP.
    name = re.split(r"[:#/]", str(key.algorithm))[-1].lower().removeprefix("oath-")
    name, _, function = ("hotp" if name == "hmac-sha1" else name).partition("-")  # some write totp-sha256
    kind, algorithm = TYPES.get(name), algorithm_of(key.algorithm_suite or function or given.algorithm or "sha1")
    if kind is None or algorithm is None or (key.response_encoding or "DECIMAL").upper() != "DECIMAL":
        return Problem(number, "the token is neither HOTP nor TOTP with decimal codes")
    if key.response_check:
        return Problem(number, "its codes end with a check digit, which is not supported")
    if forbidden := _forbidden(key, now):
        return Problem(number, forbidden)
    try:
        secret, counter, interval = key.secret, key.counter, key.time_interval
        last_step, drift = key.time_offset or 0, key.time_drift or 0
    except (PSKCError, ValueError, TypeError, OverflowError):
        return Problem(number, "its secret can't be decrypted: the password or key is wrong, or the file was changed")
    if not secret:
        return Problem(number, "the token has no secret")
    digits = key.response_length or int(given.digits or 6)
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
        # privacyIDEA writes its description as the maker.
        remarks=(key.friendly_name or "", key.manufacturer or "", key.model or ""),
    )
    if kind != TOKEN_TYPE_TOTP or (interval or 0) < 0:
        return found
    # Some makers write another time than that of the last code.
    is_used = 0 < last_step <= now.timestamp() // (interval or PERIOD_S)
    return replace(found, last_step=last_step if is_used else None, drift_steps=drift)


def user_in(text: str) -> str:
    """The user's name in a distinguished name. Other texts are names already."""
    named = _USER.search(text)
    return _ESCAPED.sub(r"\1", named[1].strip()) if named else text


def _as_written(secret: bytes) -> bytes:
    """Some write hexadecimal digits or base32 where base64 belongs. In base64, no real secret looks like these."""
    text = b64encode(secret).decode()
    if _HEX.fullmatch(text):
        return bytes.fromhex(text)
    if _BASE32.fullmatch(text):
        return b32decode(text)
    # Or such a text in base64. Without letters, it may be a maker's example, which counts up.
    inner = secret.decode("ascii", "replace")
    if _BASE32.fullmatch(inner) and any(map(str.isalpha, inner)):
        return b32decode(inner)
    return bytes.fromhex(inner) if _HEX.fullmatch(inner) and any(map(str.isalpha, inner)) else secret


def _tokens_of_safenet(data: bytes, given: Given) -> Iterator[FoundToken | Problem]:
    """SafeNet's list, with seeds in hexadecimal digits. Its tokens have counters, unless something says otherwise."""
    for number, token in enumerate(ET.fromstring(data), 1):  # noqa: S314 - it has no document type
        found = [(element.tag.rpartition("}")[2], (element.text or "").strip()) for element in token.iter()]
        seeds = [text for name, text in found if name == "Seed"]
        try:
            (secret,), counter = map(bytes.fromhex, seeds), int(dict(found).get("MovingFactor") or 0)
        except ValueError:
            yield Problem(number, "the token has not exactly one seed in hexadecimal digits, or a wrong counter")
            continue
        algorithm = ALGORITHMS[given.algorithm.lower() or ("sha256" if len(secret) == SHA256_BYTES else "sha1")]
        kind = TYPES[said_in(dict(found).get("ProductName", "")).get("type") or given.type or "hotp"]
        period, counter = (0, counter) if kind == TOKEN_TYPE_HOTP else (UNKNOWN, 0)
        digits = int(given.digits or 6)
        yield FoundToken(number, secret, "", token.get("serial", ""), kind, algorithm, digits, period, counter)
