"""Reads what `pi-tokenjanitor find export` writes in its default format (JSON in a Fernet token), or as YAML.

Both are a list of the same entries. The "line" of a token is its position in that list.
"""

import math
import re
from base64 import b64decode, urlsafe_b64encode
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any, Final

import msgspec
import yaml
from cryptography.fernet import Fernet, InvalidToken

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.model import (
    PERIOD_S,
    TYPES,
    FoundPhone,
    FoundToken,
    LeftBehind,
    TokenFile,
    TokenMapping,
    algorithm_of,
    printable,
)
from connectors.imports.tokens.secrets import ENCODED, form_of
from connectors.messages import by_place, message_of, worded
from connectors.phones import e164
from factors.pin import Cost, is_importable
from watchword.v1.codes_pb2 import PinHash

FILE_BYTES_MAX: Final = 256 << 20
YAML_DEPTH_MAX: Final = 8
AGAIN: Final = worded("export the tokens again")
_FERNET: Final = re.compile(rb"gAAAAA[A-Za-z0-9_-]{50}")  # the version, and the first bytes of the time
_YAML: Final = re.compile(rb"- (?:_hashed_pin|active): ")  # the keys are sorted
_ARGON2ID: Final = re.compile(
    r"\$argon2id\$v=19\$m=(\d{1,9}),t=(\d{1,9}),p=(\d{1,9})\$([A-Za-z0-9+/]{22})\$([A-Za-z0-9+/]{43})"
)
_HEAD_BYTES: Final = 64
_KINDS: Final = {"hardware": True, "software": False, "virtual": False}  # by `tokenkind`
_PIN_LEFT: Final = worded("its PIN only, since that is encrypted or has a hash that Watchword cannot verify")


class _User(msgspec.Struct):
    login: str = ""
    realm: str = ""


class _Entry(msgspec.Struct):
    """An entry. The fields without a default are required, so that a truncated entry is never taken as active."""

    serial: str
    type: str
    active: bool
    revoked: bool
    locked: bool
    otpkey: str
    otplen: int
    counter: int
    window: int  # the last key in YAML
    rollout_state: str | None = ""
    description: str | None = ""
    hashed_pin: str | None = msgspec.field(default="", name="_hashed_pin")
    info_list: dict[str, Any] = {}
    user: _User | None = None  # in the default format
    owner: str = ""  # in YAML: "login@realm", or "n/a"

    @property
    def login_and_realm(self) -> tuple[str, str]:
        login, _, realm = self.owner.rpartition("@")
        return (self.user.login, self.user.realm) if self.user else (login, realm)

    def info(self, name: str, default: object = "") -> str:
        return str(self.info_list.get(name) or default)


def recognizes(file: SourceFile) -> bool:
    head = file.view().read(_HEAD_BYTES)
    return bool(_FERNET.match(head) or _YAML.match(head))


def read(file: SourceFile, mapping: TokenMapping, /) -> TokenFile:
    data = file.contents(FILE_BYTES_MAX)
    try:
        plain = (
            _from_yaml(data)
            if _YAML.match(data)
            else msgspec.json.decode(_decrypt_export(file.name, data, mapping.key))
        )
        entries = msgspec.convert(plain, list[_Entry])
    except msgspec.MsgspecError, yaml.YAMLError, ValueError, RecursionError:  # their messages may quote a secret
        raise FileRefused(
            worded("%(name)s is not a complete export of privacyIDEA", name=file.name), advice=AGAIN
        ) from None
    return _convert_entries(entries, mapping)


def _decrypt_export(name: str, data: bytes, key: bytes | None) -> bytes:
    if key is None:
        raise FileRefused(
            worded("%(name)s is an encrypted export of privacyIDEA", name=name),
            advice="save the key that the export printed to a file, and add --key FILE",
        )
    try:
        return Fernet(urlsafe_b64encode(key)).decrypt(data.strip())
    except InvalidToken, ValueError:
        # A token has 57 bytes besides its blocks of 16 bytes, in base64 with padding.
        size = len(data.strip().rstrip(b"=")) * 3 // 4
        if len(data.strip()) % 4 or (size - 57) % 16:
            raise FileRefused(
                worded("%(name)s is truncated", name=name), advice=worded("copy it again, or %(advice)s", advice=AGAIN)
            ) from None
        raise FileRefused(
            worded("the key does not fit %(name)s, or the file is damaged", name=name),
            advice=worded("use the key that this export printed"),
        ) from None


def _from_yaml(data: bytes) -> object:
    """Parse YAML. Aliases and deep nesting, with which a small file can exhaust the memory, raise ValueError."""
    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    depth = 0
    for event in yaml.parse(data, loader):
        depth += isinstance(event, yaml.CollectionStartEvent) - isinstance(event, yaml.CollectionEndEvent)
        if depth > YAML_DEPTH_MAX or isinstance(event, yaml.AliasEvent):
            raise ValueError("privacyIDEA writes no such YAML")
    return loader(data).get_single_data()


def _convert_entries(entries: Sequence[_Entry], mapping: TokenMapping) -> TokenFile:
    file = TokenFile("export of privacyIDEA", [])
    realms = {realm for login, realm in (each.login_and_realm for each in entries) if login}
    if len(realms) > 1:
        file.notes.append(
            by_place(
                "the owners are in several realms, so usernames are USER@REALM; see --without-domain",
                on_pages=worded(
                    "the owners are in several realms, so usernames are USER@REALM; `watchword token import` can "
                    "remove a realm"
                ),
            )
        )
    elif realms:
        file.notes.append(
            worded("all owners are in the realm %(realm)s, so usernames don't include it", realm=printable(min(realms)))
        )
    keys = [each.otpkey for each in entries if each.type.lower() in TYPES]
    form = mapping.defaults.secrets or (form_of(keys, in_doubt="hex") if keys else "hex")  # --b32 writes base32
    for line, entry in enumerate(entries, 1):
        login, realm = entry.login_and_realm
        file.labels[line] = printable(entry.serial)
        try:
            _add(file, line, entry, f"{login}@{realm}" if login and len(realms) > 1 else login, form)
        except ValueError as error:
            file.found.append(Problem(line, message_of(error)))
    return file


def _add(file: TokenFile, line: int, entry: _Entry, user: str, form: str) -> None:
    """Add an entry to the file's tokens, phones or entries that are left behind. Raises ValueError."""
    kind = entry.type.lower()
    why = _why_unusable(entry)
    pin = _pin(entry.hashed_pin or "")
    if kind not in (*TYPES, "sms"):
        file.left_behind.append(
            LeftBehind(line, worded("since the type %(type)s is not supported", type=printable(kind, 20)))
        )
    elif why:
        file.left_behind.append(LeftBehind(line, why, _read_retired_token(line, entry, user, form)))
    elif kind == "sms" and not (user and e164(entry.info("phone"), "")):
        file.left_behind.append(
            LeftBehind(line, worded("since there is no owner, or no phone number with a country code"))
        )
    else:
        if kind == "sms":
            file.phones.append(FoundPhone(line, user, e164(entry.info("phone"), "") or "", pin))
        else:
            token = _token(line, entry, user, form)
            file.found.append(token if token.pending else replace(token, pin=pin))
        if user and entry.hashed_pin and pin is None:
            file.left_behind.append(LeftBehind(line, _PIN_LEFT))


def _why_unusable(entry: _Entry) -> str:
    """Return why privacyIDEA accepts no code of a token, or an empty text if it does or only awaits a confirmation."""
    now_s = datetime.now(UTC).timestamp()
    reasons = {
        worded("revoked"): entry.revoked,
        worded("locked"): entry.locked,
        worded("disabled"): not entry.active,
        worded("not completely enrolled"): (entry.rollout_state or "") not in ("", "enrolled", "verify")
        or (entry.rollout_state == "verify" and entry.type.lower() == "sms"),
        worded("expired"): _time_s(entry.info("validity_period_end"), math.inf) < now_s,
        worded("not valid yet"): _time_s(entry.info("validity_period_start"), 0) > now_s,
    }
    return next(
        (worded("since %(reason)s in privacyIDEA", reason=reason) for reason, applies in reasons.items() if applies), ""
    )


def _time_s(text: str, default_s: float) -> float:
    """Raises ValueError. A time without a zone is taken as local time, as privacyIDEA does."""
    try:
        return datetime.fromisoformat(text).timestamp() if text else default_s
    except ValueError, OverflowError:
        raise ValueError(worded("one of its dates can't be read; correct it in privacyIDEA")) from None


def _read_retired_token(line: int, entry: _Entry, user: str, form: str) -> FoundToken | None:
    try:
        return _token(line, entry, user, form) if entry.type.lower() in TYPES else None
    except ValueError:
        return None


def _token(line: int, entry: _Entry, user: str, form: str) -> FoundToken:
    """Raises ValueError."""
    secret = ENCODED.get(form, ENCODED["hex"])(entry.otpkey)
    algorithm = algorithm_of(entry.info("hashlib", "sha1"))
    if secret is None or algorithm is None:
        raise ValueError(worded("its secret or its algorithm can't be read"))
    token = FoundToken(
        line,
        secret,
        user,
        entry.serial,
        TYPES[entry.type.lower()],
        algorithm,
        entry.otplen,
        remarks=(entry.description or "",),
        pending=entry.rollout_state == "verify",
        used_s=_time_s(entry.info("last_auth"), 0),
        hardware=_KINDS.get(entry.info("tokenkind").lower()),
    )
    if token.type == TYPES["hotp"]:
        return replace(token, period_s=0, counter=entry.counter)
    try:
        period_s = int(entry.info("timeStep", PERIOD_S))
        # The shift is measured from the start of a step, so a token with an exact clock has up to minus one step.
        drift_steps = math.ceil(float(entry.info("timeShift", 0)) / period_s)
    except ValueError, ArithmeticError:
        raise ValueError(worded("its time step or its time shift can't be read")) from None
    last_step = entry.counter if entry.counter > 0 else None
    return replace(token, period_s=period_s, last_step=last_step, drift_steps=drift_steps)


def _pin(text: str) -> PinHash | None:
    found = _ARGON2ID.fullmatch(text)
    if found is None:
        return None
    cost = Cost(*map(int, found.groups()[:3]))
    salt = b64decode(f"{found[4]}==")
    hashed = b64decode(f"{found[5]}=")
    return PinHash(salt=salt, hash=hashed, **cost._asdict()) if is_importable(salt, hashed, cost) else None
