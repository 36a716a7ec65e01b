"""Chooses a new application's options from what its metadata states, and lists what can't be followed. It is pure."""

from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

import msgspec

from frontends.saml.names import NAME_ID_FORMATS
from frontends.saml.reading import ServiceProvider
from frontends.web_applications import Uri, is_return_url

_CLAIMS: Final = "http://schemas.xmlsoap.org/ws/2005/05/identity/claims"
_MACE: Final = "urn:mace:dir:attribute-def"
# The standard and customary names of what Watchword can send, by the option of `attributes`.
_SPELLINGS: Final = {
    "username": f"uid urn:oid:0.9.2342.19200300.100.1.1 {_MACE}:uid",
    "name": f"displayName urn:oid:2.16.840.1.113730.3.1.241 {_MACE}:displayName cn urn:oid:2.5.4.3 {_MACE}:cn",
    "email": f"mail emailAddress urn:oid:0.9.2342.19200300.100.1.3 {_MACE}:mail {_CLAIMS}/emailaddress",
    "given_name": f"givenName firstName first_name urn:oid:2.5.4.42 {_MACE}:givenName {_CLAIMS}/givenname",
    "family_name": f"sn surname lastName last_name urn:oid:2.5.4.4 {_MACE}:sn {_CLAIMS}/surname",
    "groups": "",
    "amr": "",
}
_OPTION_OF: Final = {name.lower(): option for option, names in _SPELLINGS.items() for name in (option, *names.split())}
_SHOWN_CHARACTERS_MAX: Final = 400

Demand = Literal["url", "index", "format", "attribute"]


class ImportedMetadata(NamedTuple):
    """The options. `acs_indexes` is None for one URL. `unmet` has the values that aren't followed, as one line each."""

    entity_ids: tuple[str, ...]
    acs_urls: tuple[str, ...]
    acs_indexes: tuple[int, ...] | None
    name_id: str
    attributes: dict[str, str]
    unmet: dict[Demand, str]
    slo_url: str = ""


def import_metadata(
    providers: Sequence[ServiceProvider], name_id: str = "", *, has_groups: bool = False
) -> ImportedMetadata:
    """`name_id` overrides the metadata. If no URL can be used, all stay, so that the validation names the first."""
    listed = [*dict.fromkeys(pair for each in providers for pair in zip(each.acs_urls, each.acs_indexes, strict=True))]
    unusable = {url for url, _ in listed if not is_return_url(url, is_posted=True)}
    usable = [(url, index) for url, index in listed if url not in unusable] or listed
    urls = tuple(url for url, _ in usable)
    indexes = tuple(index for _, index in usable if index is not None)
    distinct = tuple(dict.fromkeys(urls))
    is_indexed = len(distinct) > 1 and len({*indexes}) == len(urls)
    name_id = name_id or _name_id_for(providers)
    required = dict.fromkeys(name for each in providers for name in each.required_attributes)
    names = {_OPTION_OF[name.lower()]: name for name in reversed(required) if name.lower() in _OPTION_OF}
    sent = {name for option, name in names.items() if has_groups or option != "groups"}
    unmet: dict[Demand, Sequence[str]] = {
        "url": sorted(unusable),
        "index": distinct if len(distinct) > 1 and not is_indexed else (),
        "format": [text for each in providers if not _takes(each, name_id) for text in each.name_id_formats],
        "attribute": [name for name in required if name not in sent],
    }
    slo_url, *others = {each.slo_url for each in providers}  # one server must not get another's response
    return ImportedMetadata(
        tuple(dict.fromkeys(each.entity_id for each in providers)),
        urls if is_indexed else distinct,
        indexes if is_indexed else () if len(distinct) > 1 else None,
        name_id,
        {option: name for option, name in sorted(names.items()) if name != option},
        {demand: _format_values(values) for demand, values in unmet.items() if values},
        slo_url if _is_usable(slo_url) and not others else "",
    )


def metadata_from_entries(entity_ids: Sequence[str], acs_urls: Sequence[str]) -> ImportedMetadata:
    """The options for values that an administrator has entered instead of metadata."""
    urls = tuple(dict.fromkeys(acs_urls))
    return ImportedMetadata(tuple(dict.fromkeys(entity_ids)), urls, () if len(urls) > 1 else None, "name", {}, {})


def _is_usable(url: str) -> bool:
    try:
        return is_return_url(msgspec.convert(url, Uri), is_posted=True)
    except msgspec.ValidationError:
        return False


def _name_id_for(providers: Sequence[ServiceProvider]) -> str:
    """Gateways show the NameID as the user's name, so that goes first. Then the metadata's order decides."""
    by_format = {text: name_id for name_id, text in NAME_ID_FORMATS.items()}
    stated = dict.fromkeys(by_format[text] for each in providers for text in each.name_id_formats if text in by_format)
    return next((name_id for name_id in ("name", *stated) if all(_takes(each, name_id) for each in providers)), "name")


def _takes(provider: ServiceProvider, name_id: str) -> bool:
    return not provider.name_id_formats or any(allows(each, name_id) for each in provider.name_id_formats)


def allows(name_id_format: str, name_id: str) -> bool:
    """Whether a stated format admits this value of the option `name_id`. An unspecified one admits all."""
    return name_id_format in {"", NAME_ID_FORMATS[name_id]} or name_id_format.endswith(":unspecified")


def _format_values(values: Sequence[str]) -> str:
    text = ", ".join(dict.fromkeys(values)).encode("unicode_escape").decode()
    return text[:_SHOWN_CHARACTERS_MAX] + "…" * (len(text) > _SHOWN_CHARACTERS_MAX)
