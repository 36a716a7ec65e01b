"""The demo's pages: the steps for a newcomer, with the inbox, the phone, the nodes and the sample applications."""

import asyncio
import shlex
import ssl
import time
from collections import deque
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlencode

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from starlette.requests import Request
from starlette.responses import HTMLResponse, JSONResponse, RedirectResponse, Response
from starlette.routing import BaseRoute, Mount, Route
from starlette.staticfiles import StaticFiles

from cluster.node.bootstrap import CA_FILE
from cluster.state.sign_in.tallies import FINISHED
from demo.calls import WITHOUT_CALLS, has_calls
from demo.company import BACKUPS
from demo.directory.entries import NEW_EMPLOYEE, PASSWORD
from demo.directory.site import add_new_employee
from demo.files import COMPANY
from demo.mail import BOX
from demo.telephones.behavior import BY_HAND, PREFIX
from demo.telephones.handset import Handset
from demo.telephones.sound import KEYS
from demo.tour import gateway, program_setup
from demo.tour.application import FIRST, SAMPLES, NotSignedIn, SampleApplication
from demo.tour.authenticators import Authenticators
from demo.tour.chart import Mark, chart_of
from demo.tour.commands import CommandRun
from demo.tour.inbox import Email, emails_to
from demo.tour.nodes import KILL, START, NodeSwitches
from demo.tour.passkey import OperatorPasskey
from demo.tour.sample_program import SampleProgram
from demo.users import LOCKED_YESTERDAY, NEWCOMER, STAFF, VPN_GROUP, VPN_MEMBER, VPN_OUTSIDER, mail_of
from demo.web import APPS_FILE, DevelopmentWeb
from frontends.mailbox.service import codes_of
from frontends.site import reading
from frontends.web.pages import TEMPLATES
from tools.output import shown_path
from tools.times import now_ms
from watchword.errors import NotFound, WatchwordError
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1.administration_pb2 import USER_STATE_DISABLED, User
from watchword.v1.authentication_pb2 import REASON_NOT_PERMITTED, REASON_RULE_DENIED
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.events_pb2 import ReadEventsRequest

LOOK_S: Final = 0.5
ANSWER_S: Final = 1.0
VISIT_S: Final = 3.0  # each read adds an entry to the log, so the progress is only read while the page asks for it
MARKS_KEPT: Final = 20
COOKIE: Final = "sample-session"
FOLDER: Final = Path(__file__).parent
PANELS: Final = ("operations", "program", "pause", "terminal", "steps", "inbox", "phone", "nodes", "codes")
METHODS: Final = {
    "tel": "a phone call",
    "sms": "a text message",
    "otp": "a code",
    "fido": "a passkey",
    "app": "the app",
}
# An email has inline styles, and its links open in a new tab.
EMAIL_POLICY: Final = (
    "default-src 'none'; style-src 'unsafe-inline'; img-src data:; frame-ancestors 'self'; "
    "sandbox allow-popups allow-popups-to-escape-sandbox"
)
_REFUSALS: Final = {
    REASON_NOT_PERMITTED: "denied: she isn’t in a permitted group",
    REASON_RULE_DENIED: "denied by a rule",
}


@dataclass(frozen=True, slots=True)
class Demo:
    """What `watchword up` tells the demo. `endpoints` are by node name, and `details` are lines that it displays."""

    url: str
    web: DevelopmentWeb
    switches: NodeSwitches
    endpoints: Mapping[str, str]
    details: Sequence[str]


@dataclass(slots=True)
class Progress:
    """How far the newcomer has come."""

    began_ms: int = 0  # the emails of an earlier tour have links that no longer work
    invited: bool = False
    enrolled: bool = False
    signed_in: bool = False
    shared: bool = False  # opened the second application
    killed: bool = False  # the leader
    disabled: bool = False


class DemoPages:
    """The routes. `watch` must run beside them, so that no page waits for a node that is down."""

    def __init__(self, demo: Demo, client: InternalClient, handset: Handset) -> None:
        self._demo = demo
        self._client = client
        self._handset = handset
        web = demo.web
        tls = ssl.create_default_context(cafile=web.place.path / CA_FILE)
        self._applications = [SampleApplication(e, demo.url, f"{web.url}/oidc", web.directory, tls) for e in SAMPLES]
        self._apps = Authenticators(web.directory / APPS_FILE, client)
        self._passkey = OperatorPasskey(web, client, self._apps, tls)
        self._progress = Progress()
        self._visited_s = -VISIT_S
        self._program = SampleProgram()
        self._marks = deque[Mark](maxlen=MARKS_KEPT)
        self._program_problem = ""
        self._runs: dict[str, CommandRun] = {}  # the latest comes last
        self._states = dict.fromkeys(demo.endpoints, "Starting")
        self._templates = Environment(
            loader=FileSystemLoader(FOLDER / "pages"), autoescape=True, undefined=StrictUndefined, trim_blocks=True
        )
        self._templates.globals.update(
            user=NEWCOMER,
            password=PASSWORD,
            person=NEW_EMPLOYEE,
            web=web,
            without_calls="" if has_calls() else WITHOUT_CALLS,
            locked=LOCKED_YESTERDAY,
            number=f"{PREFIX}{BY_HAND}",
        )

    def routes(self) -> list[BaseRoute]:
        return [
            Route("/", self._start),
            Route("/panels", self._panels),
            Route("/invite", self._invite, methods=["POST"]),
            Route("/reset", self._reset, methods=["POST"]),
            Route("/phone", self._phone, methods=["POST"]),
            Route("/nodes/{name}/{action}", self._switch, methods=["POST"]),
            Route("/run/{name}", self._run, methods=["POST"]),
            Route("/pause", self._pause, methods=["POST"]),
            Route("/emails/{name}", self._email),
            Route("/disable", self._disable, methods=["POST"]),
            *(route for each in self._applications for route in self._routes_of(each)),
            Route("/console", self._console),
            Route("/vpn", self._vpn, methods=["GET", "POST"]),
            Mount("/static", StaticFiles(directory=TEMPLATES / "web" / "static")),
            Mount("/demo", StaticFiles(directory=FOLDER / "static")),
        ]

    def _routes_of(self, application: SampleApplication) -> list[Route]:
        sample = application.sample
        return [
            Route(sample.path, partial(self._sign_in, application), methods=["GET", "POST"]),
            Route(sample.callback, partial(self._handle_callback, application)),
            Route(f"{sample.path}/home", partial(self._home, application)),
            Route(f"{sample.path}/sign-out", partial(self._sign_out, application), methods=["POST"]),
            Route(sample.signed_out, partial(self._signed_out, application)),
            Route(sample.logout, partial(self._log_out, application), methods=["POST"]),
        ]

    async def watch(self) -> None:
        """Keep the states of the nodes up to date, until canceled."""
        while True:
            answers = await self._client.get_statuses(timeout_s=ANSWER_S)
            for name, endpoint in self._demo.endpoints.items():
                self._states[name] = _state_of(name, answers.get(endpoint), self._demo.switches.is_child(name))
            await asyncio.sleep(LOOK_S)

    async def follow_progress(self) -> None:
        """Keep the employee's steps up to date, until canceled."""
        while True:
            if "Leader" in self._states.values() and time.monotonic() < self._visited_s + VISIT_S:
                with suppress(WatchwordError):
                    await self._read_progress(self._progress)
            await asyncio.sleep(LOOK_S)

    async def _read_progress(self, progress: Progress) -> None:
        """Read the completed steps from the cluster, so that they survive a restart and follow the console."""
        try:
            user = (await self._client.get_user(NEWCOMER)).user
        except NotFound:
            user = User()
        progress.enrolled = bool(user.token_count or user.person.phone)
        progress.disabled = user.state == USER_STATE_DISABLED
        progress.began_ms = user.created_ms or progress.began_ms
        progress.invited |= progress.enrolled
        if not progress.enrolled:
            progress.signed_in = progress.shared = False
        elif not (progress.signed_in and progress.shared):  # only the audit trail has a sign-in by a session
            request = ReadEventsRequest(user_id=NEWCOMER, kinds=[FINISHED], since_ms=user.created_ms)
            used = {each.application async for part in self._client.read_events(request) for each in part.events}
            progress.signed_in, progress.shared = (each.name in used for each in SAMPLES)

    async def run_program(self) -> None:
        """Run the sample program until canceled. Its certificate may not exist yet when the demo starts."""
        profile = program_setup.profile_in(self._demo.web.place)
        while True:
            await asyncio.sleep(ANSWER_S)
            try:
                if self._program.is_wanted:
                    load_profile(profile)
                    token = await program_setup.new_token(self._client)
                    self._program_problem = ""
                    await self._program.run(profile, token)
            except WatchwordError as error:
                self._program_problem = str(error)

    def _page(self, template: str, status: int = 200, **values: Any) -> HTMLResponse:
        return HTMLResponse(self._templates.get_template(template).render(values), status)

    def _emails(self) -> list[Email]:
        return emails_to(mail_of(NEWCOMER), self._demo.web.place.path / "mail" / BOX, self._progress.began_ms)

    def _values(self) -> dict[str, Any]:
        apps = self._demo.web.directory / APPS_FILE
        codes = codes_of(apps) if apps.exists() else {}
        return {
            "progress": self._progress,
            "emails": self._emails() if self._progress.invited else [],
            "phone": self._handset,
            "program": self._program,
            "program_problem": self._program_problem,
            "chart": chart_of(self._program.recent, self._marks, time.monotonic()),
            "runs": self._runs,
            "applications": [(each.sample.name, bool(each.sessions)) for each in self._applications],
            "nodes": [(name, state, self._demo.switches.is_child(name)) for name, state in self._states.items()],
            "codes": {name: codes[name] for name in STAFF if name in codes},
        }

    async def _start(self, _: Request, problem: str = "") -> Response:
        browser = shown_path(self._demo.web.place.path / "app" / "chromium")
        values = {"details": self._demo.details, "browser": browser, "url": self._demo.url, "problem": problem}
        return self._page("start.html", 503 if problem else 200, **self._values(), **values)

    async def _panels(self, request: Request) -> Response:
        self._visited_s = time.monotonic()
        if "chart" in request.query_params:
            self._program.note_visitor()
        values = self._values()
        return JSONResponse({name: self._templates.get_template(f"{name}.html").render(values) for name in PANELS})

    async def _invite(self, request: Request) -> Response:
        try:
            await add_new_employee(self._client)
            await self._client.send_enrolment(NEWCOMER)
        except WatchwordError as error:
            return await self._start(request, f"The email was not sent: {error}")
        self._progress.invited = True
        self._program.is_paused = True  # the employee's sign-ins should be the latest ones in the console
        return RedirectResponse("/#steps-title", 303)

    async def _reset(self, request: Request) -> Response:
        try:
            with suppress(NotFound):
                await self._client.enable_user(NEWCOMER)  # or the directory would bring the user back disabled
                await self._client.delete_user(NEWCOMER)
        except WatchwordError as error:
            return await self._start(request, f"The user was not deleted: {error}")
        self._progress = Progress(now_ms(), killed=self._progress.killed)
        return RedirectResponse("/", 303)

    async def _disable(self, request: Request) -> Response:
        disables = "enable" not in await request.form()
        try:
            await (self._client.disable_user if disables else self._client.enable_user)(NEWCOMER)
        except WatchwordError as error:
            return await self._start(request, f"The user was not changed: {error}")
        return RedirectResponse("/#steps-title", 303)

    async def _phone(self, request: Request) -> Response:
        key = (await request.form()).get("key")
        if key == "hang-up":
            self._handset.hang_up()
        elif isinstance(key, str) and key in (*KEYS, ""):
            self._handset.press(key)
        return RedirectResponse("/", 303)

    async def _switch(self, request: Request) -> Response:
        name = request.path_params["name"]
        action = request.path_params["action"]
        if name not in self._states or action not in (KILL, START):
            return Response(status_code=404)
        self._demo.switches.request(action, name)
        self._program.is_paused = False
        self._progress.killed |= action == KILL and self._states[name] == "Leader"
        self._marks.append(Mark(f"{action.title()} {name}", now_s := time.monotonic(), now_s))
        return RedirectResponse("/", 303)

    async def _run(self, request: Request) -> Response:
        """Start a backup or a drill, unless one is running."""
        place = self._demo.web.place
        name = request.path_params["name"]
        (folder,) = shlex.split(shown_path(place.path / COMPANY / BACKUPS))
        if not (words := {"backup": ("backup", "create", folder), "drill": ("drill", "--stored")}.get(name)):
            return Response(status_code=404)
        if all(each.exit_code is not None for each in self._runs.values()):
            self._runs.pop(name, None)
            self._program.is_paused = False
            self._runs[name] = CommandRun(name.title(), place.profile, *words)
            self._marks.append(self._runs[name].mark)
        return RedirectResponse("/", 303)

    async def _pause(self, request: Request) -> Response:
        self._program.is_paused = "resume" not in await request.form()
        return RedirectResponse("/", 303)

    async def _email(self, request: Request) -> Response:
        found = next((each for each in self._emails() if each.name == request.path_params["name"]), None)
        if found is None:
            return Response(status_code=404)
        # Links lead to the host name, so that the browser warns about the certificate only once.
        html = found.html.replace(self._demo.web.base, self._demo.web.url).replace("<a ", '<a target="_blank" ')
        return HTMLResponse(html, headers={"content-security-policy": EMAIL_POLICY})

    async def _console(self, request: Request) -> Response:
        try:
            return RedirectResponse(await self._passkey.sign_in_url(), 303)
        except (NotSignedIn, WatchwordError) as why:
            return await self._start(request, f"The console was not opened: {why}")

    async def _vpn(self, request: Request) -> Response:
        form = await request.form()
        users = (VPN_MEMBER, VPN_OUTSIDER)
        secret = str(form.get("secret", "")).strip()
        user = str(form.get("user", ""))
        connected = problem = ""
        if secret and user in users:
            try:
                await self._connect(secret, user)
                connected = user.title()
            except (NotSignedIn, WatchwordError) as why:
                problem = str(why)
        return self._page("vpn.html", secret=secret, users=users, group=VPN_GROUP, connected=connected, problem=problem)

    async def _connect(self, secret: str, user: str) -> None:
        port, _ = self._demo.web.place.layout.radius_ports
        password = (
            [PASSWORD] if gateway.asks_password(reading.parse_site_file((await self._client.get_site()).file)) else []
        )
        if not await gateway.is_accepted(port, secret, user, *password, await self._apps.unused_code(user)):
            latest = (await self._client.get_user(user)).attempts[:1]
            how = next((_REFUSALS[each.reason] for each in latest if each.reason in _REFUSALS), "rejected")
            raise NotSignedIn(f"{user.title()} was {how}. Her page in the console has the details.")

    async def _sign_in(self, application: SampleApplication, request: Request) -> Response:
        """The first application asks for the whole sign-in each time, so that it can be tried with a node down."""
        is_first = application.sample is FIRST
        if is_first and request.method != "POST":
            return self._sample_page(application, "application.html", problem="")
        try:
            return RedirectResponse(await application.begin(NEWCOMER, in_full=is_first), 303)
        except NotSignedIn as why:
            return self._sample_page(application, "application.html", 503, problem=str(why))

    async def _handle_callback(self, application: SampleApplication, request: Request) -> Response:
        query = request.query_params
        sample = application.sample
        try:
            session = await application.finish(query.get("state", ""), query.get("code", ""))
        except NotSignedIn as why:
            return self._sample_page(application, "application.html", 403, problem=str(why))
        offline = [name for name, state in self._states.items() if state == "Offline"]
        response = RedirectResponse(f"{sample.path}/home?{urlencode({'offline': offline}, doseq=True)}", 303)
        response.set_cookie(COOKIE, session, path=sample.path, httponly=True)
        return response

    async def _home(self, application: SampleApplication, request: Request) -> Response:
        """Its script loads it again as soon as the status is no longer 200."""
        if (claims := application.sessions.get(request.cookies.get(COOKIE, ""))) is None:
            problem = "Watchword has ended your session."
            return self._sample_page(application, "application.html", 403, problem=problem)
        offline = [each for each in request.query_params.getlist("offline") if each in self._states]
        method = next((METHODS[each] for each in claims.get("amr", ()) if each in METHODS), "a one-time code")
        return self._sample_page(application, "signed-in.html", claims=claims, method=method, offline=offline)

    async def _sign_out(self, application: SampleApplication, request: Request) -> Response:
        try:
            return RedirectResponse(await application.sign_out(request.cookies.get(COOKIE, "")), 303)
        except NotSignedIn as why:
            return self._sample_page(application, "application.html", 503, problem=str(why))

    async def _signed_out(self, application: SampleApplication, _: Request) -> Response:
        return self._sample_page(application, "application.html", problem="", is_signed_out=True)

    async def _log_out(self, application: SampleApplication, request: Request) -> Response:
        try:
            await application.log_out(str((await request.form()).get("logout_token", "")))
        except NotSignedIn:
            return Response(status_code=400)
        return Response()

    def _sample_page(self, application: SampleApplication, template: str, status: int = 200, **values: Any) -> Response:
        return self._page(template, status, sample=application.sample, **values)


def _state_of(name: str, answer: GetStatusResponse | WatchwordError | None, is_child: bool) -> str:
    if not isinstance(answer, GetStatusResponse):
        return "Starting" if is_child else "Offline"
    if not answer.quorum:
        return "No quorum"
    return "Leader" if answer.leader == name else "Follower"
