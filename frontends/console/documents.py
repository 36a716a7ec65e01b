"""The pages of the manual, and the download of a SAML application's certificate."""

import asyncio
from dataclasses import dataclass
from typing import Final
from urllib.parse import quote

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import FileResponse, Response
from starlette.routing import Route

from frontends.console import manual
from frontends.console.pages import Console, Staff, requires_session

IMAGES: Final = {".png": "image/png", ".svg": "image/svg+xml"}


@dataclass(frozen=True, slots=True)
class Documents:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(f"{manual.MANUAL}/{{name:path}}", self.console_manual),
            *self.console.route("/console/application/certificate", self.console_certificate),
        )

    @requires_session
    async def console_manual(self, request: Request, staff: Staff) -> Response:
        """It makes no call, so that the manual can be read while the cluster doesn't answer."""
        name = request.path_params["name"]
        if (file := (await asyncio.to_thread(manual.files)).get(name)) is None:
            raise HTTPException(404)
        if file.suffix != ".md":
            return FileResponse(file, media_type=IMAGES.get(file.suffix, "text/plain"))
        return self.console.page("manual", staff, shown=await asyncio.to_thread(manual.page, name))

    @requires_session
    async def console_certificate(self, request: Request, staff: Staff) -> Response:
        """It comes from the cluster, since the SAML service may still be starting, or be unreachable from here."""
        name = request.query_params.get("name", "")
        certificates = (await staff.client.get_saml_certificates(name))["next" in request.query_params :]
        if not certificates:
            raise HTTPException(404)
        disposition = {"content-disposition": f'attachment; filename="{quote(name)}.pem"'}
        return Response(certificates[0].pem, media_type="application/x-pem-file", headers=disposition)
