"""The page with the activation code for the Watchword app."""

import asyncio
from dataclasses import dataclass

import segno
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.portal.enrollment import Enrollment
from frontends.portal.pages import Portal, requires_session
from frontends.portal.visit import PortalVisit
from frontends.web.browsers import is_phone
from watchword.v1 import self_service_pb2 as self_service

LOOKS = 4  # the maximum number of checks during one long poll
BETWEEN_S = 2.0
SAME = 202  # tells the script that it need not reload the page


@dataclass(frozen=True, slots=True)
class PhoneApp:
    portal: Portal
    enrolment: Enrollment

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.portal.route("/add/phone-app", self.portal_phone_app),
            *self.portal.route("/add/phone-app/done", self.portal_phone_app_done),
        )

    @requires_session
    async def portal_phone_app(self, request: Request, visit: PortalVisit) -> Response:
        have = _apps(await self.portal.cluster.get_self(visit.session))
        # While the code is fresh, reloading the page shows the same one.
        request_id = self.portal.request_id({}, "activation", visit.session.hex(), str(have))
        activation = await self.portal.cluster.issue_own_activation(visit.session, request_id=request_id)
        picture = segno.make(activation.uri, error="m", micro=False)
        return self.portal.show(
            "phone-app",
            visit,
            activation=activation,
            address=activation.uri.partition("#")[0].partition("//")[2].rstrip("/"),
            qr=picture.svg_data_uri(scale=6, border=4, light="#fff"),
            have=have,
            on_phone=is_phone(request.headers.get("user-agent", "")),
        )

    @requires_session
    async def portal_phone_app_done(self, request: Request, visit: PortalVisit) -> Response:
        """Long-poll for the script, and redirect to the next page once the user has activated another phone."""
        have = request.query_params.get("have", "")
        for look in range(LOOKS):
            if look:
                await asyncio.sleep(BETWEEN_S)
            if str(_apps(await self.portal.cluster.get_self(visit.session))) != have:
                return await self.enrolment.redirect_after_device(visit, "phone_app_added")
        return Response(status_code=SAME)


def _apps(own: self_service.Self) -> int:
    return sum(each.HasField("app") for each in own.devices)
