"""Reads what plug-ins send: the fields of a request, and user names with realms."""

import json
import re
from collections.abc import Mapping
from ipaddress import ip_address
from urllib.parse import unquote_plus

from starlette.exceptions import HTTPException
from starlette.requests import Request

from frontends.addresses import ip_address_in
from frontends.errors import AmbiguousDomain
from frontends.names import Domains

FIELDS_MAX = 64
# What Java's URLEncoder writes.
_ENCODED_BY_JAVA = re.compile(r"([A-Za-z0-9_.*+-]|%[0-9A-Fa-f]{2})+")
_JAVA_PLUGIN = re.compile("keycloak|shibboleth", re.IGNORECASE)  # in the User-Agent header
WINDOWS_PASSKEY = "credentialid"  # AD FS sends `credential_id`
# The parts of an assertion, as WebAuthn and AD FS name them, and as the credential provider does. The user handle is
# left out, since AD FS sends it as text, which garbles it.
_ASSERTION = {"clientDataJSON": "clientdata", "authenticatorData": "authenticatordata", "signature": "signaturedata"}


async def fields_of(request: Request) -> dict[str, str]:
    """The fields of the query, or of a form in either encoding: PHP sends `multipart/form-data`.

    Raises:
        HTTPException: the body is not a form, or has a file, or a field twice.
    """
    if request.method == "GET":
        pairs = request.query_params.multi_items()
    else:
        pairs = []
        async with request.form(max_files=0, max_fields=FIELDS_MAX) as form:
            for name, value in form.multi_items():
                if not isinstance(value, str):
                    raise HTTPException(400)
                pairs.append((name, value))
    fields = dict(pairs)
    if len(fields) != len(pairs):
        raise HTTPException(400)
    return fields


def decode_field(value: str, decode_twice: bool | None, user_agent: str) -> str:
    """Apply the client's option `decode_twice` to a value. The Java plug-ins encode it once more than a form needs.

    Without the option, a value is decoded only if one of those plug-ins has evidently encoded it. For any other
    program, `%61nna` and `anna` are two users.
    """
    if decode_twice is None:
        decode_twice = bool(_JAVA_PLUGIN.search(user_agent) and _ENCODED_BY_JAVA.fullmatch(value))
    return unquote_plus(value) if decode_twice else value


def user_of(fields: Mapping[str, str], domains: Domains) -> str:
    r"""The user's name in the cluster.

    Plug-ins send `alice`, `CORP\alice` or `alice@corp.example`, and perhaps a realm. The realm counts like a domain in
    front of a name that has none. Raises AmbiguousDomain.
    """
    name = fields.get("user", "").strip()
    realm = fields.get("realm", "").strip()
    if realm and name and "\\" not in name and "@" not in name:
        if "." in realm and realm.casefold() not in domains.table:
            return f"{name}@{realm}"
        name = f"{realm}\\{name}"
    if domains.is_ambiguous(name):
        raise AmbiguousDomain
    return domains.full_name(name)


def passkey_of(fields: Mapping[str, str]) -> str:
    """The assertion in these fields as a browser's JSON, or an empty string if there is none."""
    if not (name := fields.get("credential_id") or fields.get(WINDOWS_PASSKEY)):
        return ""
    response = {part: fields.get(part) or fields.get(other, "") for part, other in _ASSERTION.items()}
    return json.dumps({"id": name, "rawId": name, "type": "public-key", "response": response})


def address_of_user(fields: Mapping[str, str], otherwise: str) -> str:
    """Return the user's IP address as the plug-in reports it, or `otherwise` if it reports none."""
    try:
        return str(ip_address(ip_address_in(fields.get("client", ""))))
    except ValueError:
        return otherwise
