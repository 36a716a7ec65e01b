"""Reads a file in multiOTP's `users` folder, which is named after its user: `NAME.db`.

Its lines are `name=value`. After `name:=`, the value is XORed with the name and the installation's key, in base64.
"""

from base64 import b64decode
from dataclasses import replace
from hashlib import md5
from itertools import cycle
from typing import Final

from connectors.imports.errors import FileRefused
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.model import (
    TYPES,
    FoundToken,
    LeftBehind,
    TokenFile,
    TokenMapping,
    algorithm_of,
    printable,
)
from connectors.messages import worded
from factors.pin import has_shape

FILE_BYTES_MAX: Final = 1 << 20
_MARK: Final = b"multiotp-database-format"
_DEFAULT_KEYS: Final = ("DefaultCliEncryptionKey", "MuLtIoTpEnCrYpTiOn")  # of its command line and of its PHP class


def recognizes(file: SourceFile) -> bool:
    return file.view().read(len(_MARK)) == _MARK


def read(file: SourceFile, mapping: TokenMapping, /) -> TokenFile:
    found = TokenFile("user file of multiOTP", [], labels={1: printable(file.name)})
    try:
        values = _values(file, mapping.password)
        if "request_prefix_pin" not in values:
            raise FileRefused(
                worded("%(name)s is not the file of a user", name=file.name), advice="import multiOTP's folder `users`"
            )
        if values["algorithm"].lower() not in TYPES:
            why = worded("since the type %(type)s is not supported", type=printable(values["algorithm"], 20))
            return replace(found, left_behind=[LeftBehind(1, why)])
        token = _token(values, file.name.removesuffix(".db"))
        is_off = values["desactivated"] != "0" or values["locked"] != "0"
    except KeyError, ValueError, ArithmeticError:
        raise FileRefused(
            worded("%(name)s is truncated or damaged", name=file.name), advice=worded("copy it again")
        ) from None
    if is_off:
        return replace(found, left_behind=[LeftBehind(1, worded("since disabled or locked in multiOTP"), token)])
    if values["request_prefix_pin"] == "1" and values.get("request_ldap_pwd") != "1":
        if has_shape(pin := values.get("user_pin", "")):
            token = replace(token, pin=pin)
        else:
            found.left_behind.append(LeftBehind(1, worded("its PIN only, since that is not 4 to 16 digits")))
    if values.get("scratch_passwords"):
        found.notes.append(worded("scratch passwords are not imported; issue new ones with `watchword token recovery`"))
    return replace(found, found=[token])


def _values(file: SourceFile, password: str) -> dict[str, str]:
    """Return the decrypted values by name. Raises FileRefused, KeyError or ValueError."""
    lines = file.contents(FILE_BYTES_MAX).decode("latin-1").split("\n")
    values = {name: value.strip() for name, _, value in (line.partition("=") for line in lines)}
    keys = (key for key in filter(None, (password, *_DEFAULT_KEYS)) if _fingerprint(key) == values["encryption_hash"])
    key = next(keys, "").encode()
    if not key:
        raise FileRefused(
            worded("%(name)s is encrypted with another key", name=file.name),
            advice="add --password, and enter the encryption key of this multiOTP installation",
        )
    for name in [name[:-1] for name in values if name.endswith(":")]:
        triples = zip(b64decode(values[f"{name}:"], validate=True), cycle(name.encode()), cycle(key))
        values[name] = bytes(byte ^ of_name ^ of_key for byte, of_name, of_key in triples).decode("latin-1")
    return values


def _fingerprint(key: str) -> str:
    return md5(f"CaLcUlAtE{key}cOnTrOlHaSh".encode(), usedforsecurity=False).hexdigest().upper()


def _token(values: dict[str, str], user: str) -> FoundToken:
    """Raises KeyError, ValueError or ArithmeticError."""
    kind = TYPES[values["algorithm"].lower()]
    algorithm = algorithm_of(values.get("token_algo_suite") or "sha1")
    if algorithm is None:
        raise ValueError("unknown algorithm")
    secret = bytes.fromhex(values["token_seed"])
    digits = int(values["number_of_digits"])
    token = FoundToken(1, secret, user, values.get("token_serial", ""), kind, algorithm, digits)
    if kind == TYPES["hotp"]:
        return replace(token, period_s=0, counter=int(values["last_event"]) + 1)
    period_s = int(values["time_interval"])
    last_step = int(values["last_login"]) // period_s
    drift_steps = round(int(values["delta_time"]) / period_s)
    return replace(token, period_s=period_s, last_step=last_step or None, drift_steps=drift_steps)
