"""Lets the console write the organization's name, contact, accent color and logo.

It can add neither a link, which every sign-in page would show, nor an SVG image, which may have scripts. The node has
checked the color's contrast, because that needs floats.
"""

import re
from typing import Final

from msgspec.structs import asdict, replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.parts import content_of
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.settings.changes import set_settings
from cluster.state.settings.commands import SetSettings
from cluster.state.settings.records import SETTINGS
from cluster.state.site import applications, contents, kept, revisions, upgrades, writing
from cluster.state.site.commands import ChangeBranding
from cluster.state.site.declarations import WITH_LOOK
from cluster.state.site.peers import is_plain_text
from cluster.state.site.records import (
    EDITABLE_KINDS,
    LOGO,
    LOGO_USES,
    NEEDS,
    SECRETS,
    UPLOADS,
    ApplicationIndex,
    Branding,
    Offer,
    Organization,
    Parts,
)

TEXT_CHARACTERS_MAX: Final = 100
LOGO_BYTES_MAX: Final = 256 << 10
COLOR: Final = re.compile(r"#[0-9A-Fa-f]{6}")
_RASTER_IMAGES: Final = (b"\x89PNG\r\n\x1a\n", b"\xff\xd8\xff")


@handles(ChangeBranding)
def change_branding(transaction: Transaction, command: ChangeBranding, context: Context) -> Result:
    """Returns the new revision. FAILED_PRECONDITION: `site_changed`, `branding_fixed`, `machine_outdated`."""
    file = writing.present_file(transaction, command.replaces)
    index = applications.index_of(transaction)
    before = index.extended.organization
    if before is None:
        raise Refused(Code.FAILED_PRECONDITION, "branding_fixed")
    _check(transaction, command.branding)
    logo = before.logo if command.logo is None else _replace_logo(transaction, command.logo, context)
    options = asdict(command.branding) | {"logo": logo and f"secret:{logo}", "help_url": before.help_url}
    table = writing.table_of("organization", {option: value for option, value in options.items() if value})
    if not before.end:
        file = writing.with_blank_line(file)
        before = replace(before, start=len(file), end=len(file))
    file, index = writing.splice_file(file, index, before.start, before.end, table)
    after = Organization(before.start, before.start + len(table), logo, before.help_url)
    index = replace(index, extension=replace(index.extended, organization=after))
    if logo != before.logo:
        index = _deliver_logo(transaction, index, before.logo, logo)
    revision = revisions.add_revision(transaction, contents.store(transaction, file), index, context)
    contents.tidy(transaction, command.logo or (), context)
    events = [
        context.change_event("branding_changed", command.branding.name),
        context.change_event("site_changed", str(revision)),
    ]
    if (settings := transaction.read(SETTINGS, SINGLE)) and settings.issuer != command.issuer:
        events += set_settings(transaction, SetSettings((("issuer", command.issuer),)), context).events
    return Result(Code.OK, value=command.ANSWER.encode(revision), events=tuple(events))


def _check(transaction: Transaction, branding: Branding) -> None:
    for field, text in (("name", branding.name), ("contact", branding.contact)):
        if len(text) > TEXT_CHARACTERS_MAX or not is_plain_text(text, 4 * TEXT_CHARACTERS_MAX):
            raise Refused(Code.INVALID_ARGUMENT, field)
    if branding.accent_color and not COLOR.fullmatch(branding.accent_color):
        raise Refused(Code.INVALID_ARGUMENT, "accent_color")
    if branding.logo_has_name and not upgrades.takes_options_of_0_4(transaction):
        raise Refused(Code.FAILED_PRECONDITION, "machine_outdated")


def _replace_logo(transaction: Transaction, parts: Parts, context: Context) -> str:
    """Store or delete the console's logo. Returns the name of the secret that the file names from now on."""
    if (stored := transaction.read(SECRETS, LOGO.encode())) and stored.uses != LOGO_USES:
        raise Refused(Code.FAILED_PRECONDITION, "branding_fixed")
    kept.on_secret_change(transaction, LOGO, context)
    if not parts:
        transaction.delete(SECRETS, LOGO.encode())
        return ""
    # The part of a secret would become public.
    if any(transaction.read_packed(UPLOADS, each) is None for each in parts):
        raise Refused(Code.FAILED_PRECONDITION, "part_missing")
    image = content_of(transaction, parts)
    if len(image) > LOGO_BYTES_MAX or not image.startswith(_RASTER_IMAGES):
        raise Refused(Code.INVALID_ARGUMENT, "logo")
    applications.store_secret(transaction, LOGO, image, LOGO_USES, context)
    return LOGO


def _deliver_logo(transaction: Transaction, index: ApplicationIndex, former: str, logo: str) -> ApplicationIndex:
    """Give the new logo to the services that show it, and to those that a new application would start."""

    def swap_logo(secrets: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(sorted({*secrets, logo} - {former, ""}))

    for service in WITH_LOOK:
        if need := transaction.read(NEEDS, service.encode()):
            transaction.write(NEEDS, service.encode(), replace(need, secrets=swap_logo(need.secrets)))
    offers = dict(index.offers)
    for kind, offer in offers.items():
        if kind in EDITABLE_KINDS and EDITABLE_KINDS[kind][0] in WITH_LOOK:
            directory = None if offer.directory is None else swap_logo(offer.directory)
            offers[kind] = Offer(replace(offer.need, secrets=swap_logo(offer.need.secrets)), offer.is_needed, directory)
    return replace(index, offers=offers, uses=index.uses | {LOGO: LOGO_USES})
