"""Serves the organization's logo, and the style sheet that applies its accent color."""

from hashlib import sha256
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from connectors.look import DEFAULT_ACCENT, Look
from watchword.colors import BLACK, WHITE, mixed, readable

LOGO: Final = "/look/logo"
STYLE: Final = "/look/accent.css"
# From style.css: the backgrounds on which accented text has the least contrast.
LIGHT_GROUND: Final = "#e9f1fa"
DARK_GROUND: Final = "#1f2c40"
HEADERS: Final = {
    "cache-control": "public, max-age=3600",
    # A browser runs the scripts of an SVG file that is opened by its URL, unless this policy forbids it.
    "content-security-policy": "sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src data:",
}


def style_of(accent: str, selector: str = ":root") -> str:
    """Derive the shades of the accent color, each readable on all backgrounds of its color scheme."""
    light = readable(accent, LIGHT_GROUND)
    dark = readable(accent, DARK_GROUND, 7)
    return (
        f"{selector} {{ --act: {light}; --act-over: {mixed(light, BLACK, 20)}; --tint: {mixed(light, WHITE, 95)}; }}\n"
        "@media (prefers-color-scheme: dark) {\n"
        f"  {selector} {{ --act: {dark}; --act-over: {mixed(dark, WHITE, 30)};"
        " --on-act: #0f141d; --tint: #232b3a; }\n"
        "}\n"
    )


def template_values(look: Look) -> dict[str, Any]:
    """Return the values for `base.html`. The URLs change with their contents, so that caches need not expire."""
    return {
        "organisation": look.name,
        "contact": look.contact,
        "logo_has_name": look.logo_has_name,
        "help_url": look.help_url,
        "accent_style": "" if look.accent == DEFAULT_ACCENT else f"{STYLE}?{look.accent[1:]}",
        "logo": f"{LOGO}?{sha256(look.logo.data).hexdigest()[:12]}" if look.logo else "",
    }


def make_branding_routes(look: Look) -> list[Route]:
    files = {STYLE: ("text/css", style_of(look.accent).encode())}
    if look.logo:
        files[LOGO] = (look.logo.media_type, look.logo.data)

    async def static(request: Request) -> Response:
        media_type, data = files[request.scope["path"]]
        return Response(data, media_type=media_type, headers=HEADERS)

    return [Route(path, static) for path in files]
