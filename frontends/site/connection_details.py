"""How applications reach the site's services. It is pure."""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any
from urllib.parse import urlsplit

from frontends.saml.names import urls_of
from frontends.saml.options import AttributeNames
from frontends.site.running import services_of
from watchword.v1.site_pb2 import ListMachinesResponse, SamlCertificate


def connection_details(
    name: str,
    tables: dict[str, Any],
    found: ListMachinesResponse | None,
    secret: str | None,
    certificates: Sequence[SamlCertificate] = (),
) -> dict[str, Any]:
    """What an administrator enters on the application's side. `tables` are those of the site file, as written."""
    options = tables["applications"][name]
    base = tables.get("web", {}).get("address", "").removesuffix(":443")
    running = [each for each in (services_of(found) if found else ()) if each["service"] == options["kind"]]
    servers = [each["addresses"][0] for each in running if each["addresses"]]
    if port := options.get("port"):
        servers = [f"{each.rpartition(':')[0]}:{port}" for each in servers]
    has_own = tables.get("ldap", {}).get("certificate_file")
    well_known = ".well-known/openid-configuration"
    of_kind: dict[str, dict[str, Any]] = {
        "radius": {"servers": servers},
        "ldap": {"servers": servers, "certificate_name": None if has_own else urlsplit(base).hostname},
        "oidc": {
            "issuer": f"{base}/oidc",
            "discovery": f"{base}/oidc/{well_known}",
            "client_id": options.get("id", name),
        },
        "saml": _saml_details(base, name, options, certificates) if options["kind"] == "saml" else {},
        "plugin": {"url": f"{base}/v/{secret or 'SECRET'}"},
        "entra": {"discovery": f"{base}/entra/{well_known}", "client_id": options.get("client_id")},
        "program": {},
    }
    return {"name": name, "kind": options["kind"], **of_kind[options["kind"]], "secret": secret}


def _saml_details(
    base: str, name: str, options: dict[str, Any], certificates: Sequence[SamlCertificate]
) -> dict[str, Any]:
    urls = urls_of(base, name, options.get("idp_entity_id"))
    attributes = AttributeNames(**options.get("attributes", {}))
    details = urls._asdict() | {
        "user_attribute": attributes.username,
        "group_attribute": attributes.groups,
    }
    for (prefix, query), certificate in zip((("", ""), ("next_", "?next")), certificates, strict=False):
        details[f"{prefix}certificate"] = certificate.pem
        details[f"{prefix}certificate_url"] = urls.certificate_url + query
        details[f"{prefix}sha256"] = certificate.sha256
        details[f"{prefix}expires"] = f"{datetime.fromtimestamp(certificate.expires_ms // 1000, UTC):%Y-%m-%d}"
    return details
