"""The pages that list, add, change and remove applications, and say what to enter on their side.

The cluster decides what a console may write. These pages check the whole site first, so that no agent refuses it.
"""

import asyncio
import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Final, NamedTuple

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from cluster.state.site.records import EDITABLE_KINDS, GENERATED, SECRET_NAME, Application
from frontends.addresses import parse_network
from frontends.console.pages import Console, Staff, address, number_in, signed_in, with_passkey
from frontends.errors import ConfigurationError
from frontends.oidc.clients import may_be_redirect
from frontends.site import editable, services, texts
from frontends.site.reading import SiteError, Tables, parsed
from frontends.site.running import connection_details
from frontends.web.forms import form_of
from frontends.web.languages import said
from watchword import errors
from watchword.v1.site_pb2 import EditableApplication, GetSiteResponse

APPLICATIONS: Final = "/console/applications"
APPLICATION: Final = "/console/application"


class Kind(NamedTuple):
    """The wording for a kind of application. Without a `command`, the console can add it."""

    title: str
    examples: str
    peers: str  # the label of the option that says which program it is
    hint: str = ""
    command: str = ""


KINDS: Final[Mapping[str, Kind]] = {
    "radius": Kind(
        "RADIUS",
        said("VPNs, firewalls, Remote Desktop Gateway and Citrix"),
        said("IP addresses"),
        said("The addresses or networks that the gateway sends its requests from, one per line."),
    ),
    "oidc": Kind(
        "OpenID Connect",
        said("Web applications and identity providers"),
        said("Redirect URIs"),
        said("The application’s callback URLs, one per line."),
    ),
    "plugin": Kind(
        said("Plug-in"),
        said("AD FS, Windows logon, Keycloak, Nextcloud and PAM"),
        said("IP addresses"),
        said("The addresses or networks of the computers that run the plug-in, one per line."),
    ),
    "entra": Kind(
        "Microsoft Entra ID",
        said("Microsoft 365, as an external authentication method"),
        said("Tenant ID"),
        command="watchword application add NAME --entra TENANT",
    ),
    "ldap": Kind(
        "LDAP",
        said("Appliances that can only check passwords at a directory"),
        said("IP addresses"),
        command="watchword application add NAME --ldap ADDRESS",
    ),
}
DETAILS: Final = {
    "certificate_name": said("Name in the certificate"),
    "url": said("Server URL"),
    "issuer": said("Issuer"),
    "discovery": said("Discovery URL"),
    "client_id": said("Client ID"),
    "secret": said("Secret"),
}
WRONG_NAME: Final = said("Use up to 64 lowercase letters, digits, periods, hyphens or underscores.")
NAME_TAKEN: Final = said("This name is already in use.")
WRONG_NETWORKS: Final = said("Enter IP addresses such as 192.0.2.10, or networks such as 192.0.2.0/24.")
WRONG_URIS: Final = said("Enter complete URLs that begin with https://.")
CONFLICT: Final = said("Another application or a stored secret already uses this name or one of these addresses.")


class Entered(NamedTuple):
    """The values in an application's form."""

    name: str
    application: Application
    is_new: bool
    revision: int


@lru_cache(maxsize=1)  # a large site takes long to parse
def _tables_of(file: bytes) -> Tables:
    return parsed(file)


async def site_of(staff: Staff) -> tuple[GetSiteResponse, Tables]:
    """Return the present site, and its tables as they are written. Callers must not change them."""
    site = await staff.client.get_site()
    return site, await asyncio.to_thread(_tables_of, site.file)


def peers_of(options: Mapping[str, Any]) -> list[str]:
    """Return the values that say which program an application is."""
    found: str | list[str] = next(
        filter(None, map(options.get, ("addresses", "redirect_uris", "networks", "tenant_id"))), []
    )
    return [found] if isinstance(found, str) else list(found)


@dataclass(frozen=True, slots=True)
class ApplicationPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return (
            *self.console.route(APPLICATIONS, self.console_applications),
            *self.console.route(f"{APPLICATIONS}/add", self.console_application_kinds),
            *self.console.route(APPLICATION, self.console_application),
            *self.console.route(f"{APPLICATION}/edit", self.console_application_form, self.console_application_saved),
            *self.console.route(f"{APPLICATION}/confirm", self.console_application_ask, self.console_application_done),
        )

    @signed_in
    async def console_applications(self, _: Request, staff: Staff) -> Response:
        site, tables = await site_of(staff)
        rows = [(name, each["kind"], peers_of(each)) for name, each in sorted(tables.get("applications", {}).items())]
        return self.console.page("applications", staff, rows=rows, kinds=KINDS, has_site=bool(site.revision))

    @signed_in
    async def console_application_kinds(self, _: Request, staff: Staff) -> Response:
        return self.console.page(
            "application-kinds", staff, kinds=KINDS, addable=(await staff.client.get_site()).addable
        )

    @signed_in
    async def console_application(self, request: Request, staff: Staff) -> Response:
        return await self._details(staff, request.query_params.get("name", ""))

    async def _details(self, staff: Staff, name: str, secret: str = "") -> Response:
        """Show an application. A new secret is shown without a redirect, so that no cookie or URL has it."""
        site, tables = await site_of(staff)
        if (options := tables.get("applications", {}).get(name)) is None:
            return self.console.go(APPLICATIONS, staff.visit.but(next="", notice="no_application"))
        machines = await staff.client.list_machines()
        details = connection_details(name, tables, machines, secret or None)
        is_starting = details.get("servers") == [] and any(
            options["kind"] in each.services for each in machines.machines
        )
        return self.console.page(
            "application",
            staff,
            name=name,
            kind=KINDS.get(options["kind"]) or Kind(options["kind"], "", said("IP addresses")),
            is_radius=options["kind"] == "radius",
            peers=peers_of(options),
            password=options.get("password", "passcode"),
            servers=details.get("servers"),
            details={label: details[key] for key, label in DETAILS.items() if details.get(key)},
            secret=secret,
            has_secret="secret" in options,
            is_starting=is_starting,
            is_editable=name in site.editable,
            table=texts.dumped({"applications": {name: options}}),
        )

    @signed_in
    @with_passkey
    async def console_application_form(self, request: Request, staff: Staff) -> Response:
        site, tables = await site_of(staff)
        name, kind = request.query_params.get("name", ""), request.query_params.get("kind", "")
        if name in site.editable and (found := editable.application_of(name, tables["applications"][name])):
            return self._form(staff, site, Entered(name, found, is_new=False, revision=site.revision))
        if name or kind not in site.addable:
            return self.console.go(APPLICATIONS, staff.visit.but(next="", notice="application_fixed"))
        new = Application(kind, (), checks_passwords=kind == "radius" and site.has_directory)
        return self._form(staff, site, Entered("", new, is_new=True, revision=site.revision))

    def _form(self, staff: Staff, site: GetSiteResponse, entered: Entered, **objections: str) -> Response:
        return self.console.page(
            "application-form",
            staff.noting("not_saved") if objections else staff,
            entered=entered,
            kind=KINDS[entered.application.kind],
            has_directory=site.has_directory,
            objections=objections,
        )

    @signed_in
    async def console_application_saved(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        if form.get("kind") not in EDITABLE_KINDS:
            return self.console.back(staff.visit, "application_fixed")
        entered, (site, tables) = entered_in(form), await site_of(staff)
        # With another revision, the cluster either refuses the change or recognizes the form as sent twice.
        if entered.revision == site.revision and (
            objections := await asyncio.to_thread(objections_to, entered, tables)
        ):
            return self._form(staff, site, entered, **objections)
        wanted = entered.application
        message = EditableApplication(kind=wanted.kind, peers=wanted.peers, checks_passwords=wanted.checks_passwords)
        request_id = self.console.request_id(form, "application", entered.name, *wanted.peers)
        try:
            done = await staff.client.change_application(entered.name, message, entered.revision, request_id=request_id)
        except (errors.FailedPrecondition, errors.InvalidArgument) as error:
            if error.reason == "SITE_CHANGED":
                return self._form(staff.noting("changed_meanwhile"), site, entered._replace(revision=site.revision))
            if error.reason in {"PASSKEY_NEEDED", "SESSION_OVER"}:
                raise
            return self._form(
                staff, site, entered, site_error=CONFLICT if error.reason == "APPLICATION_CONFLICT" else str(error)
            )
        if done.secret:
            return await self._details(staff.noting("application_added"), entered.name, done.secret)
        return self.console.go(
            address(APPLICATION, name=entered.name), staff.visit.but(next="", notice="application_saved")
        )

    @signed_in
    @with_passkey
    async def console_application_ask(self, request: Request, staff: Staff) -> Response:
        """Ask before an application is removed, or its secret is replaced."""
        name, site = request.query_params.get("name", ""), await staff.client.get_site()
        if name not in site.editable:
            return self.console.go(APPLICATIONS, staff.visit.but(next="", notice="application_fixed"))
        is_removal = request.query_params.get("do") == "remove"
        return self.console.page("application-confirm", staff, name=name, is_removal=is_removal, revision=site.revision)

    @signed_in
    async def console_application_done(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        name, revision = form.get("name", ""), number_in(form, "revision")
        request_id = self.console.request_id(form, form.get("do", ""), name)
        if form.get("do") == "remove":
            await staff.client.change_application(name, None, revision, request_id=request_id)
            return self.console.go(APPLICATIONS, staff.visit.but(next="", notice="application_removed"))
        _, tables = await site_of(staff)
        if (kept := editable.application_of(name, tables.get("applications", {}).get(name, {}))) is None:
            return self.console.back(staff.visit, "application_fixed")
        message = EditableApplication(kind=kept.kind, peers=kept.peers, checks_passwords=kept.checks_passwords)
        done = await staff.client.change_application(name, message, revision, new_secret=True, request_id=request_id)
        return await self._details(staff.noting("secret_replaced"), name, done.secret)


def entered_in(form: Mapping[str, str]) -> Entered:
    kind = form["kind"]
    peers = tuple(dict.fromkeys(filter(None, re.split(r"[\s,;]+", form.get("peers", "")))))
    application = Application(kind, peers, kind == "radius" and form.get("password") == "ldap")
    name = "-".join(form.get("name", "").lower().split())
    return Entered(name, application, "new" in form, number_in(form, "revision"))


def objections_to(entered: Entered, tables: Tables) -> dict[str, str]:
    """Return what is wrong with the form, by field. `site_error` is about the site as a whole."""
    found, name, application = {}, entered.name, entered.application
    others = tables.get("applications", {})
    if not SECRET_NAME.fullmatch(name) or name.startswith(GENERATED):
        found["name"] = WRONG_NAME
    elif entered.is_new and name in others:
        found["name"] = NAME_TAKEN
    is_oidc = application.kind == "oidc"
    if not application.peers or not all(map(may_be_redirect if is_oidc else _is_network, application.peers)):
        found["peers"] = WRONG_URIS if is_oidc else WRONG_NETWORKS
    if not found:
        site = tables | {"applications": others | {name: editable.options_of(name, application)}}
        try:
            services.validated(texts.dumped(site).encode())
        except SiteError as error:
            found["site_error"] = str(error)
    return found


def _is_network(text: str) -> bool:
    try:
        parse_network(text)
    except ConfigurationError:
        return False
    return True
