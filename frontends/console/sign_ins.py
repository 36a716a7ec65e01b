"""The search for sign-ins, whose first page is live, and its export as a spreadsheet."""

from dataclasses import dataclass
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console.pages import Console, Staff, number_in, requires_session
from frontends.console.trail_search import INVALID, Found, Search
from frontends.console.words import REASONS
from frontends.web.languages import said, translated
from frontends.web.method_labels import PROOFS
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import console_pb2 as console

SIGN_INS: Final = "/console/sign-ins"
ANSWERS: Final = {"accepted": authentication.DECISION_ACCEPT, "refused": authentication.DECISION_REJECT}
METHODS: Final = {**PROOFS, authentication.PROOF_UNSPECIFIED: said("Remembered or exempt")}


@dataclass(frozen=True, slots=True)
class SignInPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(SIGN_INS, self.console_sign_ins),
            *self.console.route(f"{SIGN_INS}/table", self.console_sign_ins_table),
        )

    @requires_session
    async def console_sign_ins(self, request: Request, staff: Staff) -> Response:
        search = await Search.from_request(SIGN_INS, request, staff)
        token = request.query_params.get("page", "")
        return self.console.page(
            "sign-ins",
            staff,
            search=search,
            found=await search.page(_read, token),
            is_live=not token and search.asked.keys().isdisjoint({"last", "until"}),
            reasons=REASONS,
            methods=METHODS,
            details=_details,
            is_accepted=_is_accepted,
        )

    @requires_session
    async def console_sign_ins_table(self, request: Request, staff: Staff) -> Response:
        search = await Search.from_request(SIGN_INS, request, staff)
        return await search.export(
            _read,
            {
                said("Time"): lambda row: staff.clock.at(row.at_ms),
                said("User"): lambda row: row.user_id,
                said("Application"): lambda row: search.application(row.application),
                said("Result"): lambda row: translated(said("successful") if _is_accepted(row) else said("failed")),
                said("Reason"): _details,
                said("Client"): lambda row: row.client,
                said("Display name"): lambda row: row.display_name,
                said("IP address"): lambda row: row.address,
                said("Rule"): lambda row: row.rule,
            },
            "sign-ins",
        )


async def _read(search: Search, filters: dict[str, Any]) -> Found[console.SignInRow]:
    for name, choices in (("reason", REASONS), ("method", METHODS)):
        if name in search.asked:
            if search.asked[name] not in map(str, choices):
                return Found(problem=INVALID)
            filters[name] = number_in(search.asked, name)
    decision = ANSWERS.get(search.asked.get("answer", ""), authentication.DECISION_UNSPECIFIED)
    found = await search.staff.client.list_sign_ins(console.ListSignInsRequest(decision=decision, **filters))
    return Found(found.sign_ins, found.next_page_token, found.coverage)


def _is_accepted(row: console.SignInRow) -> bool:
    return row.decision == authentication.DECISION_ACCEPT


def _details(row: console.SignInRow) -> str:
    label = METHODS.get(row.method) if _is_accepted(row) else REASONS.get(row.reason)
    text = translated(label) if label else ""
    if row.by_session:
        return f"{translated(said('Single sign-on'))} · {text}"
    attempts = translated(said("attempts: %(number)s")) % {"number": row.count}
    return f"{text} ({attempts})" if row.count > 1 else text
