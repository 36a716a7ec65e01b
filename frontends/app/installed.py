"""The parts of an installable web app: its manifest, its service worker, and push notifications."""

import base64
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from connectors.look import Look
from frontends.app.pages import AppPages, Step, secret_of
from frontends.web import languages
from frontends.web.forms import form_of
from frontends.web.languages import said
from watchword import errors

WORKER: Final = (Path(__file__).parent / "worker.js").read_text(encoding="utf-8")
# The text omits details of the sign-in, since notifications also appear on the lock screen.
NOTIFICATION: Final = (said("Are you trying to sign in?"), said("Tap to approve or deny the sign-in."))
KEY_MAX: Final = 128


@dataclass(frozen=True, slots=True)
class Installed:
    """The routes for installing the app. The organization's name appears below its icon."""

    app: AppPages
    look: Look

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.app.route("/manifest.json", self.app_manifest),
            *self.app.route("/worker.js", self.app_worker),
            *self.app.route("/offline", self.app_offline),
            self.app.form("/notifications", self.app_notifications),
        )

    async def app_manifest(self, _: Request, _step: Step) -> Response:
        icon = {"src": "/static/app.png", "sizes": "512x512", "type": "image/png"}
        name = self.look.name or "Watchword"
        manifest = {
            "name": name,
            "short_name": name,
            "id": "/",
            "start_url": "/open",
            "scope": "/",
            "display": "standalone",
            "theme_color": self.look.accent,
            "background_color": "#ffffff",
            "icons": [icon, icon | {"purpose": "maskable"}],
        }
        return JSONResponse(manifest, media_type="application/manifest+json")

    async def app_worker(self, _: Request, _step: Step) -> Response:
        """Serve the service worker, with the notification text in the user's language."""
        title, text = map(languages.translated, NOTIFICATION)
        texts = msgspec.json.encode([title, text]).decode()
        return Response(f"const [TITLE, TEXT] = {texts};\n{WORKER}", media_type="text/javascript")

    async def app_offline(self, _: Request, step: Step) -> Response:
        """Serve the page that the browser caches for offline use."""
        return self.app.show("offline", step)

    async def app_notifications(self, request: Request, _: Step) -> Response:
        """Store or clear the device's push subscription. The script calls this each time the app is opened."""
        form = await form_of(request)
        address = form.get("address", "")
        try:
            keys = [_bytes_of(form.get(name, "")) for name in ("p256dh", "auth")]
            # Each request has its own ID: turning notifications off a second time is not a retry of the first time.
            await self.app.cluster.set_push(secret_of(request), address, *keys)
        except ValueError, errors.InvalidArgument:
            return Response(status_code=400)
        return Response(status_code=204)


def _bytes_of(text: str) -> bytes:
    """Decode a base64url key. Raises ValueError."""
    return base64.b64decode(text[:KEY_MAX] + "=" * (-len(text) % 4), altchars=b"-_", validate=True)
