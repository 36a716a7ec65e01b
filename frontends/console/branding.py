"""The page for the organization's name, logo and color, with a preview.

The servers keep no state, so an uploaded logo travels back in the form until it is saved.
"""

import base64
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from connectors.errors import ConfigurationError
from connectors.look import DEFAULT_ACCENT, SVG, Logo, logo_of
from frontends.console.applications import site_of
from frontends.console.merging import fingerprint, merge
from frontends.console.pages import Console, Staff, number_in, requires_session, with_passkey
from frontends.site.reading import Tables
from frontends.web.forms import read_multipart_fields
from frontends.web.languages import said, translated
from frontends.web.look import style_of
from watchword import errors
from watchword.colors import WHITE, readable
from watchword.v1.site_pb2 import ChangeBrandingRequest

BRANDING: Final = "/console/branding"
PRODUCT: Final = "Watchword"
ISSUER_BYTES_MAX: Final = 64
COLOR: Final = re.compile(r"#[0-9a-f]{6}")
WRONG_TEXT: Final = said("Enter a shorter text, without invisible characters.")
TOO_LIGHT: Final = said("White text is hard to read on %(color)s, so a darker shade is now selected.")
OBJECTIONS: Final = {
    "name": WRONG_TEXT,
    "contact": WRONG_TEXT,
    "issuer": said("Enter a shorter name, without a colon."),
    "logo": said("Choose a PNG or JPEG image of up to 256 KB."),
    "accent_color": said("Enter a color such as #0b57a4."),
}


@dataclass(frozen=True, slots=True)
class BrandingPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(BRANDING, self.console_branding, self.console_branding_sent),
            Route(f"{BRANDING}/preview.css", console_branding_style),
        )

    @requires_session
    @with_passkey
    async def console_branding(self, _: Request, staff: Staff) -> Response:
        site, tables = await site_of(staff)
        present = await _load_branding(staff, site.revision, tables)
        return self._page(
            staff, present, None, {}, fingerprint(_fields_of(present)), is_editable=site.branding_editable
        )

    @requires_session
    async def console_branding_sent(self, request: Request, staff: Staff) -> Response:
        site, tables = await site_of(staff)  # the cluster checks the session before the file is read
        parts = await read_multipart_fields(request)
        uploaded = parts.pop("logo", b"")
        form = {name: " ".join(value.decode(errors="replace").split()) for name, value in parts.items()}
        wanted, logo, objections = _parse_branding_form(form, uploaded)
        present = _fields_of(await _load_branding(staff, site.revision, tables))
        before = fingerprint(present)
        values, conflicts = merge(form.get("before", before), _fields_of(wanted), present)
        # With the form's revision, the cluster recognizes a form that is sent twice, and protects another's logo.
        is_repeat = "save" in form and fingerprint(values) == before
        replaces = number_in(form, "revision") if is_repeat else site.revision
        wanted = ChangeBrandingRequest(replaces=replaces, remove_logo=wanted.remove_logo, **values)
        if objections or conflicts or "save" not in form:
            return self._page(staff, wanted, logo, objections | conflicts, before)
        image = logo.data if logo else b""
        request_id = self.console.request_id(form, wanted.SerializeToString().hex(), image.hex())
        try:
            wanted.replaces = await staff.client.change_branding(wanted, image, request_id=request_id)
        except errors.WatchwordError as error:
            if error.reason == "SITE_CHANGED":
                wanted.replaces = site.revision
                return self._page(staff.with_notice("changed_meanwhile"), wanted, logo, {}, before)
            if not isinstance(error, errors.InvalidArgument) or error.field not in OBJECTIONS:
                raise
            return self._page(staff, wanted, logo, {error.field: OBJECTIONS[error.field]}, before)
        # There is no redirect, because this program is about to restart, and has the previous logo until then.
        return self._page(staff.with_notice("branding_saved"), wanted, logo, {}, fingerprint(values))

    def _page(
        self,
        staff: Staff,
        wanted: ChangeBrandingRequest,
        logo: Logo | None,
        objections: Mapping[str, str],
        before: str,
        *,
        is_editable: bool = True,
    ) -> Response:
        return self.console.page(
            "branding",
            staff.with_notice("not_saved") if objections else staff,
            wanted=wanted,
            color=wanted.accent_color.lower() or DEFAULT_ACCENT,
            own_issuer="" if wanted.issuer == issuer_for(wanted.name) else wanted.issuer,
            upload=f"data:{logo.media_type};base64,{base64.b64encode(logo.data).decode()}" if logo else "",
            objections=objections,
            before=before,
            is_editable=is_editable,
        )


async def _load_branding(staff: Staff, revision: int, tables: Tables) -> ChangeBrandingRequest:
    table = tables.get("organization", {})
    issuer = (await staff.client.get_settings()).issuer
    options = {each: table.get(each) for each in ("name", "contact", "accent_color", "logo_has_name")}
    present = ChangeBrandingRequest(replaces=revision, **options)
    present.issuer = issuer_for(present.name) if issuer == PRODUCT else issuer
    return present


def _fields_of(branding: ChangeBrandingRequest) -> dict[str, Any]:
    fields = {each: getattr(branding, each) for each in ("name", "contact", "issuer", "logo_has_name")}
    return fields | {"accent_color": branding.accent_color.lower()}


async def console_branding_style(request: Request) -> Response:
    """The preview's colors. The pages' security policy allows no inline styles."""
    color = request.query_params.get("color", "")
    return Response(style_of(color if COLOR.fullmatch(color) else DEFAULT_ACCENT, ".preview"), media_type="text/css")


def issuer_for(name: str) -> str:
    """The organization's name as authenticator apps can show it. They split their labels at a colon."""
    return name.replace(":", "").encode()[:ISSUER_BYTES_MAX].decode(errors="ignore").strip() or PRODUCT


def _parse_branding_form(
    form: Mapping[str, str], uploaded: bytes
) -> tuple[ChangeBrandingRequest, Logo | None, dict[str, str]]:
    """Return the form's values, its new logo, and what is wrong by field. The cluster checks the texts."""
    objections = {}
    logo = None
    color = form.get("accent_color", DEFAULT_ACCENT).lower()
    if not COLOR.fullmatch(color):
        objections["accent_color"] = OBJECTIONS["accent_color"]
        color = DEFAULT_ACCENT
    elif (darker := readable(color, WHITE)) != color:
        objections["accent_color"] = translated(TOO_LIGHT) % {"color": color}
        color = darker
    removes_logo = "remove_logo" in form and not uploaded
    earlier = form.get("upload", "")
    if (uploaded or earlier) and not removes_logo and (logo := _raster_image(uploaded, earlier)) is None:
        objections["logo"] = OBJECTIONS["logo"]
    wanted = ChangeBrandingRequest(
        name=form.get("name", ""),
        contact=form.get("contact", ""),
        accent_color="" if color == DEFAULT_ACCENT else color,
        logo_has_name="logo_has_name" in form,
        issuer=form.get("issuer") or issuer_for(form.get("name", "")),
        remove_logo=removes_logo,
    )
    return wanted, logo, objections


def _raster_image(uploaded: bytes, data_url: str) -> Logo | None:
    try:
        logo = logo_of(uploaded or base64.b64decode(data_url.partition(",")[2]))
    except ConfigurationError, ValueError:
        return None
    return None if logo.media_type == SVG else logo
