"""Turns the console's requests into commands, with the checks that need Unicode tables or floats."""

from cluster.services.core import fields
from cluster.services.errors import invalid
from cluster.state.core.sourced_groups import SourcedGroup
from cluster.state.site.branding import COLOR, TEXT_CHARACTERS_MAX
from cluster.state.site.commands import SamlChoices
from cluster.state.site.peers import DISPLAY_NAME_BYTES_MAX
from cluster.state.site.records import Branding, Details
from watchword.colors import WHITE, readable
from watchword.names import normalised_name
from watchword.v1 import site_pb2 as messages


def details_in(given: messages.ApplicationDetails, certified_groups: tuple[str, ...]) -> Details:
    """`certified_groups` are those that an operator's certificate has listed for this application.

    An application sees groups without their sources, so one with the same name would get what the other one grants.
    """
    sources = _sources(tuple(given.groups))
    certified = _sources(certified_groups)
    if len(sources) < len(given.groups) or any(certified.get(name, own) != own for name, own in sources.items()):
        raise invalid("groups", "must not have the name of another group that this application lists")
    return Details(
        tuple(given.entity_ids),
        given.permanent_subject,
        fields.shown_text("display_name", given.display_name, DISPLAY_NAME_BYTES_MAX).strip(),
        tuple(given.groups),
        given.application_id,
        tuple(given.service_accounts),
    )


def choices_in(given: messages.EditableApplication) -> SamlChoices:
    saml = given.details.saml
    indexes = tuple(saml.acs_indexes) if len(given.peers) > 1 else None
    return SamlChoices(saml.name_id, indexes, dict(sorted(saml.attributes.items())))


def _sources(groups: tuple[str, ...]) -> dict[str, str]:
    return {normalised_name(name): source for source, name in map(SourcedGroup.parse, groups)}


def branding_in(request: messages.ChangeBrandingRequest) -> Branding:
    for field in ("name", "contact", "issuer"):
        fields.shown_text(field, getattr(request, field), 4 * TEXT_CHARACTERS_MAX)
    color = request.accent_color.lower()
    if COLOR.fullmatch(color) and (darker := readable(color, WHITE)) != color:
        raise invalid("accent_color", f"must be dark enough for white text, such as {darker}")
    return Branding(request.name, request.contact, color, request.logo_has_name)
