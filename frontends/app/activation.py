"""Activates the app on a device with an activation code, or reopens it with its passkey if the cookie is lost."""

from dataclasses import dataclass

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.app.notices import ACTIVATION_NOTICES
from frontends.app.pages import AppPages, Step, secret_of
from frontends.web.browsers import system_of
from frontends.web.forms import form_of
from watchword import errors
from watchword.v1.app_pb2 import ActivateResponse

CODE_MAX = 32


class _User(msgspec.Struct, frozen=True):
    name: str = ""


class _Options(msgspec.Struct, frozen=True):
    user: _User = _User()


@dataclass(frozen=True, slots=True)
class Activation:
    """The activation pages. A QR code has the code in the URL fragment, so only the page's script sees it."""

    app: AppPages

    def routes(self) -> tuple[Route, ...]:
        return (
            self.app.form("/", self.app_code_sent),
            *self.app.route("/activate", self.app_activation),
            *self.app.route("/activate/passkey", self.app_new_passkey_options, self.app_new_passkey_sent),
            *self.app.route("/open", self.app_closed),
            *self.app.route("/open/passkey", self.app_passkey_options, self.app_passkey_sent),
        )

    async def app_code_sent(self, request: Request, _: Step) -> Response:
        code = (await form_of(request)).get("code", "").strip()[:CODE_MAX]
        return self.app.go("/activate", Step(code=code))

    async def _options(self, step: Step) -> str:
        """Return the WebAuthn creation options, or an empty string if the activation code is invalid."""
        try:
            return await self.app.cluster.begin_activation(step.code) if step.code else ""
        except errors.InvalidArgument:
            return ""

    async def app_activation(self, _: Request, step: Step) -> Response:
        options = await self._options(step)
        if not options:
            return self.app.go("/", Step(notice="code" if step.code else ""))
        return self.app.show("activate", step, user=msgspec.json.decode(options, type=_Options).user.name)

    async def app_new_passkey_options(self, _: Request, step: Step) -> Response:
        """Serve the WebAuthn creation options to the page's script."""
        return Response(await self._options(step), media_type="application/json")

    async def app_new_passkey_sent(self, request: Request, step: Step) -> Response:
        form = await form_of(request)
        passkey = form.get("passkey", "")
        if not passkey or not step.code:
            return self.app.go("/activate", step)
        activated = await self.app.cluster.activate(
            step.code,
            passkey,
            name=system_of(request.headers.get("user-agent", "")),
            request_id=self.app.request_id(form, step.code, passkey),
        )
        if activated.outcome == ActivateResponse.OUTCOME_ACTIVATED:
            return self.app.start_visit(activated.visit)
        return self.app.go("/activate", step.but(notice=ACTIVATION_NOTICES.get(activated.outcome, "passkey_not_made")))

    async def app_closed(self, request: Request, step: Step) -> Response:
        """The home screen icon opens this page. Before iOS 17.2, an installed app does not inherit Safari's cookies."""
        return self.app.go("/", step) if secret_of(request) else self.app.show("open", step)

    async def app_passkey_options(self, _: Request, _step: Step) -> Response:
        """Serve the WebAuthn request options to the page's script."""
        return Response(await self.app.cluster.begin_visit(), media_type="application/json")

    async def app_passkey_sent(self, request: Request, _: Step) -> Response:
        form = await form_of(request)
        passkey = form.get("passkey", "")
        try:
            opened = await self.app.cluster.open_visit(passkey, request_id=self.app.request_id(form, passkey))
        except errors.InvalidArgument:  # no passkey at all
            return self.app.go("/open", Step(notice="not_opened"))
        return self.app.start_visit(opened.visit) if opened.visit else self.app.go("/open", Step(notice="not_opened"))
