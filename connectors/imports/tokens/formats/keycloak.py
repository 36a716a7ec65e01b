"""Reads the OTP credentials in a realm file or a file of users that `kc.sh export` writes.

The "line" of a token is its position among the file's credentials, without the passwords.
"""

import re
from typing import Final

import msgspec

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.model import (
    PERIOD_S,
    TYPES,
    FoundToken,
    LeftBehind,
    TokenFile,
    TokenMapping,
    algorithm_of,
    printable,
)
from connectors.imports.tokens.secrets import base32
from connectors.messages import worded

FILE_BYTES_MAX: Final = 512 << 20
_HEAD_BYTES: Final = 512
_REALM: Final = re.compile(rb'\s*(?:\[\s*)?\{\s*(?:"id"\s*:\s*"[^"]*"\s*,\s*)?"realm"\s*:')
_EXPORT: Final = worded(
    "export one realm with `kc.sh export --realm NAME --file FILE`; the admin console's export has no users"
)


class _Credential(msgspec.Struct, rename="camel"):
    type: str = ""
    user_label: str | None = ""
    secret_data: str = ""
    credential_data: str = ""


class _User(msgspec.Struct):
    username: str = ""
    id: str = ""
    enabled: bool = False
    credentials: list[_Credential] = []


class _Realm(msgspec.Struct, rename="camel"):
    users: list[_User] = []
    federated_users: list[_User] = []  # users of a directory who are not copied into Keycloak's database


class _Secret(msgspec.Struct):
    value: str


class _Settings(msgspec.Struct, rename="camel"):
    sub_type: str
    digits: int
    algorithm: str
    counter: int = 0
    period: int = PERIOD_S
    secret_encoding: str | None = None


def recognizes(file: SourceFile) -> bool:
    return _REALM.match(file.view().read(_HEAD_BYTES)) is not None


def read(file: SourceFile, _mapping: TokenMapping, /) -> TokenFile:
    try:
        realm = msgspec.json.decode(file.contents(FILE_BYTES_MAX), type=_Realm)
    except msgspec.MsgspecError, ValueError, RecursionError:
        raise FileRefused(
            worded("%(name)s is not a complete export of one Keycloak realm", name=file.name), advice=_EXPORT
        ) from None
    # The id of a federated user is f:PROVIDER:NAME. The directory decides whether such a user is enabled.
    federated = [_User(each.id.split(":", 2)[-1], "", True, each.credentials) for each in realm.federated_users]
    if not (users := realm.users + federated):
        raise FileRefused(worded("%(name)s has no users", name=file.name), advice=_EXPORT)
    found = TokenFile("realm export of Keycloak", [])
    credentials = ((user, each) for user in users for each in user.credentials if not each.type.startswith("password"))
    for line, (user, credential) in enumerate(credentials, 1):
        found.labels[line] = printable(user.username)
        if credential.type != "otp":
            why = worded("since the type %(type)s is not supported", type=printable(credential.type, 30))
            found.left_behind.append(LeftBehind(line, why))
            continue
        token = _token(line, user.username, credential)
        if user.enabled:
            found.found.append(token)
        else:
            retired = token if isinstance(token, FoundToken) else None
            found.left_behind.append(LeftBehind(line, worded("since the user is disabled in Keycloak"), retired))
    return found


def _token(line: int, user: str, credential: _Credential) -> FoundToken | Problem:
    try:
        value = msgspec.json.decode(credential.secret_data, type=_Secret).value
        settings = msgspec.json.decode(credential.credential_data, type=_Settings)
    except msgspec.MsgspecError, ValueError, RecursionError:
        return Problem(line, worded("its secretData or credentialData can't be read; export the realm again"))
    secret = {None: value.encode(), "BASE32": base32(value)}.get(settings.secret_encoding)
    kind = TYPES.get(settings.sub_type)
    algorithm = algorithm_of(settings.algorithm)
    if secret is None or kind is None or algorithm is None:
        return Problem(line, worded("its type, its algorithm or the encoding of its secret is not supported"))
    period_s, counter = (settings.period, 0) if kind == TYPES["totp"] else (0, settings.counter)
    remarks = (credential.user_label or "",)
    return FoundToken(line, secret, user, "", kind, algorithm, settings.digits, period_s, counter, remarks=remarks)
