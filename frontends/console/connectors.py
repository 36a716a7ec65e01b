"""The pages for email, phones and the directory: their status and settings, and the operator's actions."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

import msgspec
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from frontends.console import configuration
from frontends.console.pages import Console, Staff, address, requires_session
from frontends.web.forms import form_of
from frontends.web.languages import said
from watchword.v1 import people_pb2 as people
from watchword.v1.phones_pb2 import Country

MAIL: Final = "/console/mail"
PHONES: Final = "/console/phones"
DIRECTORY: Final = "/console/directory"
MAILS: Final = {
    people.MAIL_KIND_NEW_USER: said("Welcome"),
    people.MAIL_KIND_ENROLMENT: said("Setup link"),
    people.MAIL_KIND_UPDATED_USER: said("Change notification"),
    people.MAIL_KIND_INITIAL_PIN: said("Initial PIN"),
    people.MAIL_KIND_CHOOSE_PIN: said("Link to choose a PIN"),
    people.MAIL_KIND_LOCKED_OUT: said("Lockout"),
}
TROUBLES: Final = {
    "no_id": said("was skipped, because it has no permanent ID"),
    "hidden_state": said("has an account state that Watchword may not read"),
    "missing_group": said("is a group that was not found. Correct the directory item"),
    "hidden_members": said("has members that Watchword may not read"),
    "other_domain": said("was skipped, because it belongs to another domain"),
    "well_known": said("has a member such as Authenticated Users, which counts as nobody"),
    "no_name": said("has no name"),
    "name_taken": said("has the same name as another entry"),
    "no_number": said("has no valid phone number"),
    "no_address": said("has no valid email address"),
    "many_groups": said("is in too many groups, so only the first one counts"),
    "refused": said("was rejected by the cluster"),
    "stays": said("has left the directory, but can still sign in"),
    "unwatched": said("could not be checked for disabled accounts"),
}


class Waiting(msgspec.Struct, frozen=True):
    """A run of the directory connector that needs approval."""

    run: str
    departures: int


class Problem(msgspec.Struct, frozen=True):
    who: str
    trouble: str
    where: str


class Memory(msgspec.Struct, frozen=True):
    """What the page needs of the connector's stored state, which connectors/directory/run_state.py describes."""

    ended_ms: int = 0
    begun_ms: int = 0
    requested_ms: int = 0
    people: int = 0
    done: int = 0
    changes: int = 0
    waiting: Waiting | None = None
    leaving: tuple[str, ...] = ()
    error: str = ""
    problems: int = 0
    told: tuple[Problem, ...] = ()
    hidden: tuple[Problem, ...] = ()


@dataclass(frozen=True, slots=True)
class ConnectorPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(MAIL, self.console_mail, self.console_mail_retried),
            *self.console.route(PHONES, self.console_phones, self.console_country_opened),
            *self.console.route(DIRECTORY, self.console_directory, self.console_run_approved),
            self.console.form(f"{DIRECTORY}/sync", self.console_sync_requested),
        )

    @requires_session
    async def console_mail(self, request: Request, staff: Staff) -> Response:
        """List unsent email, with failed messages first."""
        failed = await staff.client.list_mail(failed=True)
        waiting = await staff.client.list_mail(page_token=request.query_params.get("page", ""))
        following = address(MAIL, page=waiting.next_page_token) if waiting.next_page_token else ""
        values = {
            "kinds": MAILS,
            "following": following,
            "configured": await configuration.read_mail_configuration(staff),
        }
        return self.console.page("mail", staff, failed=failed, waiting=waiting, **values)

    @requires_session
    async def console_mail_retried(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        mail = form.get("mail", "")
        await staff.client.retry_mail(mail, request_id=self.console.request_id(form, "retry", mail))
        return self.console.back(staff.visit, "mail_retried")

    @requires_session
    async def console_phones(self, _: Request, staff: Staff) -> Response:
        found = await staff.client.get_phones()
        reached: dict[str, list[int]] = {each.country: [0, 0, 0] for each in found.countries}
        for reached_count in found.reached:
            for place, count in enumerate((reached_count.begun, reached_count.accepted, reached_count.denied)):
                reached.setdefault(reached_count.country, [0, 0, 0])[place] += count
        return self.console.page("phones", staff, found=found, reached=reached)

    @requires_session
    async def console_country_opened(self, request: Request, staff: Staff) -> Response:
        """Allow an automatically blocked country again, with its previous options."""
        form = await form_of(request)
        name = form.get("country", "")
        known: Sequence[Country] = (await staff.client.get_phones()).countries
        for country in known:
            if country.country == name:
                opened = Country(country=name, calls=country.calls, texts=country.texts, home=country.home)
                await staff.client.set_countries([opened], request_id=self.console.request_id(form, "open", name))
                return self.console.back(staff.visit, "country_opened")
        return self.console.back(staff.visit, "")

    @requires_session
    async def console_directory(self, request: Request, staff: Staff) -> Response:
        name = request.query_params.get("name", "") or "directory"
        connector = await staff.client.get_connector(name)
        memory = memory_of(connector.memory) if connector else None
        waiting = memory.waiting if memory else None
        if connector and waiting and waiting.run == connector.approved:
            waiting = None  # already approved, so the connector will continue soon
        values = {"troubles": TROUBLES, "configured": await configuration.read_directory_configuration(staff, name)}
        return self.console.page(
            "directory", staff, name=name, memory=memory, waiting=waiting, connector=connector, **values
        )

    @requires_session
    async def console_sync_requested(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        name = form.get("name", "")
        await staff.client.request_sync(name, request_id=self.console.request_id(form, "sync", name))
        return self.console.back(staff.visit, "")

    @requires_session
    async def console_run_approved(self, request: Request, staff: Staff) -> Response:
        """Approve exactly the run that the page showed."""
        form = await form_of(request)
        name = form.get("name", "")
        run = form.get("run", "")
        await staff.client.approve_connector(name, run, request_id=self.console.request_id(form, name, run))
        return self.console.back(staff.visit, "disconnecting" if form.get("disconnects") else "approved")


def memory_of(stored: bytes) -> Memory:
    """Decode the connector's state. Returns an empty state if it is in another release's format."""
    try:
        return msgspec.msgpack.decode(stored, type=Memory) if stored else Memory()
    except msgspec.DecodeError, UnicodeDecodeError:
        return Memory()
