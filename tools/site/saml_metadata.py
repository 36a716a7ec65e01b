"""The options of `watchword application add --saml`, and what the command says about them."""

from pathlib import Path
from typing import Any, Final

from frontends.saml import importing
from frontends.saml.reading import ServiceProvider, Unreadable, provider_in
from tools.site.files import read_file
from watchword.errors import InvalidArgument

UNMET: Final = {
    "url": "these reply URLs can't be used, and were left out: {}",
    "index": "these reply URLs have no distinct indexes: {}. Unless requests have the URL, add an application for each",
    "format": "the metadata asks for another NameID format: {}. If sign-ins fail, change that in the application",
    "attribute": "the metadata requires attributes that aren't sent: {}. The option `attributes` can rename ours",
}
REUSED: Final = (
    "The NameID is the {0}. If another user gets a former user's {0}, the application takes them for the same person."
    ' If it stores data for each user, set name_id = "permanent_id" before the first sign-in, or delete former users'
    " there too."
)
REUSABLE: Final = {"name": "user name", "email": "email address"}


def saml_options(
    given: list[str], acs_urls: list[str], name_id: str, *, has_groups: bool
) -> tuple[dict[str, Any], list[str]]:
    """The options and the notes. `given` has metadata files, or with `acs_urls`, entity IDs. Raises InvalidArgument."""
    if acs_urls:
        found = importing.metadata_from_entries(given, acs_urls)._replace(name_id=name_id or "name")
    else:
        found = importing.import_metadata([*map(_provider_in, given)], name_id, has_groups=has_groups)
    options: dict[str, Any] = {"entity_ids": [*found.entity_ids], "acs_urls": [*found.acs_urls]}
    options |= {} if found.acs_indexes is None else {"acs_indexes": [*found.acs_indexes]}
    options |= {} if found.name_id == "name" else {"name_id": str(found.name_id)}
    options |= {"attributes": found.attributes} if found.attributes else {}
    options |= {"slo_url": found.slo_url} if found.slo_url else {}
    notes = [f"warning: {UNMET[demand].format(values)}" for demand, values in found.unmet.items()]
    if "name_id" in options and not name_id:
        notes.append(f'As the metadata asks, the application has name_id = "{found.name_id}".')
    if found.name_id in REUSABLE:
        notes.append(REUSED.format(REUSABLE[found.name_id]))
    return options, notes


def _provider_in(file: str) -> ServiceProvider:
    advice = "name the file with the service provider's metadata, or give --saml ENTITY_ID --acs-url URL"
    if "://" in file:
        raise InvalidArgument("Watchword does not download metadata", advice=advice)
    try:
        return provider_in(read_file(Path(file)))
    except Unreadable as error:
        raise InvalidArgument(f"{file} can't be used as SAML metadata: {error}", advice=advice) from None
