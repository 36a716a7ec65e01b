"""The live list of sign-ins, for all users or for one, and its export as a spreadsheet."""

import asyncio
from collections.abc import AsyncIterator
from dataclasses import dataclass
from typing import Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console.pages import Console, Staff, address, signed_in
from frontends.console.words import REASONS
from frontends.console.workbook import MEDIA_TYPE, ROWS_MAX, workbook
from frontends.web.languages import said, translated
from frontends.web.method_labels import PROOFS
from watchword import errors
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import console_pb2 as console

SIGN_INS: Final = "/console/sign-ins"
SHOWN: Final = 100
PAGE_MAX: Final = 1_000
ANSWERS: Final = {"accepted": authentication.DECISION_ACCEPT, "refused": authentication.DECISION_REJECT}


@dataclass(frozen=True, slots=True)
class SignInPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(SIGN_INS, self.console_sign_ins),
            *self.console.route(f"{SIGN_INS}/table", self.console_sign_ins_table),
        )

    @signed_in
    async def console_sign_ins(self, request: Request, staff: Staff) -> Response:
        query = request.query_params
        wanted = request_of(query)
        wanted.page_size, wanted.page_token = SHOWN, query.get("page", "")
        try:
            found = await staff.client.list_sign_ins(wanted)
        except errors.InvalidArgument:  # an invalid name, or a page token from another filter
            found = console.ListSignInsResponse()
        older = address(SIGN_INS, **{**query, "page": found.next_page_token}) if found.next_page_token else ""
        return self.console.page(
            "sign-ins",
            staff,
            found=found,
            wanted=wanted,
            answer=query.get("answer", ""),
            older=older,
            is_live="page" not in query,
            table=address(f"{SIGN_INS}/table", **{name: value for name, value in query.items() if name != "page"}),
            reasons=REASONS,
            proofs=PROOFS,
            accepted=authentication.DECISION_ACCEPT,
        )

    @signed_in
    async def console_sign_ins_table(self, request: Request, staff: Staff) -> Response:
        rows = [
            (
                staff.clock.at(each.at_ms),
                each.user_id,
                each.application,
                translated(said("successful") if each.decision == authentication.DECISION_ACCEPT else said("failed")),
                translated(REASONS.get(each.reason, "")) or translated(PROOFS.get(each.method, "")),
                each.client,
                each.display_name,
            )
            async for each in _all(staff, request_of(request.query_params))
        ]
        names = (
            said("Time"),
            said("User"),
            said("Application"),
            said("Result"),
            said("Reason"),
            said("Client"),
            said("Display name"),
        )
        table = await asyncio.to_thread(workbook, [translated(each) for each in names], rows)
        return download(table, "sign-ins")


async def _all(staff: Staff, wanted: console.ListSignInsRequest) -> AsyncIterator[console.SignInRow]:
    """Yield up to `ROWS_MAX` sign-ins, newest first."""
    wanted.page_size, count = PAGE_MAX, 0
    while count < ROWS_MAX:
        found = await staff.client.list_sign_ins(wanted)
        for each in found.sign_ins:
            yield each
        count += len(found.sign_ins)
        wanted.page_token = found.next_page_token
        if not found.next_page_token:
            return


def request_of(query: QueryParams) -> console.ListSignInsRequest:
    reason = query.get("reason", "")
    return console.ListSignInsRequest(
        user_id=query.get("user", "").strip(),
        application=query.get("application", "").strip(),
        reason=authentication.Reason.ValueType(int(reason[:3]) if reason.isdecimal() else 0),
        decision=ANSWERS.get(query.get("answer", "")),  # type: ignore[arg-type]
    )


def download(table: bytes, name: str) -> Response:
    headers = {"content-disposition": f'attachment; filename="{name}.xlsx"'}
    return Response(table, media_type=MEDIA_TYPE, headers=headers)
