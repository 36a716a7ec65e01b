"""The pages that list, add, change and remove applications, and say what to enter on their side.

The cluster decides what a console may write. These pages check the whole site first, so that no agent refuses it.
"""

import asyncio
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from typing import Final, NamedTuple

from msgspec.structs import asdict
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from cluster.state.site.declarations import DISCONNECTING, first_factor_of
from cluster.state.site.peers import has_plain_peers, is_plain_url, wrong_details
from cluster.state.site.records import (
    EDITABLE_KINDS,
    GENERATED,
    KINDS_WITH_FIXED_PEERS,
    KINDS_WITH_SECRET,
    KINDS_WITHOUT_REMOVAL,
    OWN_PAGES,
    SECRET_NAME,
    TURN,
    WEB_KINDS,
    Application,
    Details,
    options_of,
)
from frontends.console import reviews
from frontends.console.application_activity import activity_of
from frontends.console.application_names import id_for, labels_of, names_of
from frontends.console.group_checks import unusable
from frontends.console.merging import Merged, fingerprint, merge
from frontends.console.pages import Console, Staff, address, for_operators, number_in, requires_session, with_passkey
from frontends.errors import ConfigurationError
from frontends.saml import importing
from frontends.saml.reading import Unreadable, provider_in
from frontends.site import editable, services, texts
from frontends.site.connection_details import connection_details
from frontends.site.credentials import valid_credentials
from frontends.site.published_ports import find_published_port
from frontends.site.reading import SiteError, Tables, parse_site_file
from frontends.web.forms import form_of
from frontends.web.languages import said, translated
from frontends.web_applications import check_groups
from watchword import errors
from watchword.machines import is_pending
from watchword.rule_calls import ProposedChange, has_gains
from watchword.v1.site_pb2 import (
    ApplicationDetails,
    EditableApplication,
    GetSiteResponse,
    ListMachinesResponse,
    SamlChoices,
)

APPLICATIONS: Final = "/console/applications"
APPLICATION: Final = "/console/application"
_IN_FORM: Final = ("password", "first_factor", "checked_service_accounts", "single_sign_on")  # they decide who gets in


class Kind(NamedTuple):
    """The wording for a kind of application. `command` adds it if the console can't."""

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
    "saml": Kind(
        "SAML",
        said("VPNs with passkeys, and web applications"),
        said("Reply URLs"),
        said("The assertion consumer service (ACS) URLs, one per line."),
        "watchword application add NAME --saml METADATA",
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
        "Microsoft 365",
        said("Microsoft Entra ID, as an external authentication method"),
        said("Tenant ID"),
        said("The directory (tenant) ID on the overview page of the app registration."),
        "watchword application add NAME --entra TENANT",
    ),
    "ldap": Kind(
        "LDAP",
        said("Appliances that can only check passwords at a directory"),
        said("IP addresses"),
        said("The addresses or networks of the application’s servers, one per line."),
        "watchword application add NAME --ldap ADDRESS",
    ),
    "program": Kind(
        said("Your own program"),
        said("Programs that call Watchword’s gRPC or HTTP API"),
        "",
        command="watchword application add NAME --program --password-checked",
    ),
}
DETAILS: Final = {
    "certificate_name": said("Name in the certificate"),
    "url": said("Server URL"),
    "issuer": said("Issuer"),
    "discovery": said("Discovery URL"),
    "client_id": said("Client ID"),
    "application_id": said("Application ID"),
    "secret": said("Secret"),
    "metadata_url": said("Metadata URL"),
    "entity_id": said("Entity ID"),
    "sign_in_url": said("Sign-in URL"),
    "sign_out_url": said("Sign-out URL"),
    "certificate_url": said("Certificate"),
    "sha256": said("SHA-256 fingerprint"),
    "expires": said("Certificate expires"),
    "next_certificate_url": said("Next certificate"),
    "user_attribute": said("User name attribute"),
    "group_attribute": said("Group attribute"),
    "start_url": said("Link for users"),
}
WRONG_NAME: Final = said("Use up to 64 lowercase letters, digits, periods, hyphens or underscores.")
NEEDS_PASSWORD: Final = said("Single sign-on works only if Watchword checks the password.")
NAME_TAKEN: Final = said("This name is already in use.")
ADDRESS_TAKEN: Final = said("Another application already uses one of these addresses.")
MISFIT: Final = said(
    "This application conflicts with another one, or needs a directory. To see the cause, add it on the command line."
)
WRONG_NETWORKS: Final = said("Enter IP addresses such as 192.0.2.10, or networks such as 192.0.2.0/24.")
WRONG_URIS: Final = said("Enter complete URLs that begin with https://.")
WRONG_GUID: Final = said("Enter an ID such as 72f988bf-0000-4000-8000-2d7cd011db47.")
WRONG_PEERS: Final = {"oidc": WRONG_URIS, "saml": WRONG_URIS, "entra": WRONG_GUID}
WRONG_DETAILS: Final = {
    "display_name": said("Enter a shorter name, without invisible characters."),
    "entity_ids": said("Enter the application’s entity ID, or paste its metadata."),
    "groups": said("Choose up to 100 groups from the list. A group can’t have the name of one from another source."),
    "application_id": WRONG_GUID,
    "service_accounts": said("Enter up to 32 accounts. A Watchword user can’t be a service account."),
}
WRONG_METADATA: Final = said("This isn’t the SAML metadata of one service provider. Paste the whole XML file.")
UNMET: Final = {
    "url": said("These reply URLs in the metadata can’t be used, and were left out: %(values)s"),
    "index": said(
        "These reply URLs have no distinct indexes, so the application’s requests must contain the URL: %(values)s"
    ),
    "format": said("Watchword sends the user name as the NameID, although the metadata asks for: %(values)s"),
    "attribute": said("Sign-ins may fail, because the metadata requires attributes that aren’t sent: %(values)s"),
}
CONFLICT: Final = said(
    "Another application or a stored secret already uses this name or one of these addresses. If you have removed an "
    "application with this name, enter another ID."
)


class Entered(NamedTuple):
    """The values in an application's form."""

    name: str
    application: Application
    is_new: bool
    revision: int
    display_name: str = ""
    details: Details | None = None
    unreadable_metadata: str = ""
    saml: importing.ImportedMetadata | None = None  # of a new application
    metadata: str = ""  # as it was pasted, so that a corrected form still has it
    single_sign_on: bool = False
    had_single_sign_on: bool = False  # when the form was opened, so that sending it twice makes the same request
    before: str = ""  # the fingerprint of the values when the form was opened


@lru_cache(maxsize=1)  # a large site takes long to parse
def _tables_of(file: bytes) -> Tables:
    return parse_site_file(file)


async def site_of(staff: Staff) -> tuple[GetSiteResponse, Tables]:
    """Return the present site, and its tables as they are written. Callers must not change them."""
    site = await staff.client.get_site()
    return site, await asyncio.to_thread(_tables_of, site.file)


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

    @requires_session
    async def console_applications(self, _: Request, staff: Staff) -> Response:
        site, tables = await site_of(staff)
        names = await names_of(staff)
        rows = [
            (name, names.get(name, name), each["kind"], editable.peers_of(each), each.get("permitted_groups", ()))
            for name, each in sorted(tables.get("applications", {}).items())
        ]
        held = await staff.client.get_connector(TURN)  # the disconnects that wait, and that no directory has caused
        return self.console.page(
            "applications",
            staff,
            rows=rows,
            kinds=KINDS,
            has_site=bool(site.revision),
            connector=held,
            pending=_list_pending(await staff.client.list_machines()),
        )

    @requires_session
    @for_operators
    async def console_application_kinds(self, _: Request, staff: Staff) -> Response:
        site, tables = await site_of(staff)
        entra = next((name for name, each in tables.get("applications", {}).items() if each["kind"] == "entra"), "")
        values = {"addable": site.addable, "has_directory": site.has_directory, "entra": entra}
        return self.console.page("application-kinds", staff, kinds=KINDS, **values)

    @requires_session
    async def console_application(self, request: Request, staff: Staff) -> Response:
        query = request.query_params
        return await self._details(staff, query.get("name", ""), days=number_in(query, "days"))

    async def _details(
        self, staff: Staff, name: str, secret: str = "", unmet: Sequence[str] = (), days: int | None = None
    ) -> Response:
        """Show an application. A new secret is shown without a redirect, so that no cookie or URL has it.

        Directly after a change, there are no `days` of sign-ins, so that the new values come first.
        """
        site, tables = await site_of(staff)
        if (options := tables.get("applications", {}).get(name)) is None:
            return self.console.go(APPLICATIONS, staff.visit.but(next="", notice="no_application"))
        machines = await staff.client.list_machines()
        certificates = await staff.client.get_saml_certificates(name) if options["kind"] == "saml" else ()
        details = connection_details(name, tables, machines, secret or None, certificates)
        details["application_id"] = options.get("application_id")
        is_starting = details.get("servers") == [] and any(
            options["kind"] in each.services for each in machines.machines
        )
        servers = details.get("servers")
        published = find_published_port(options["kind"], servers, await staff.client.get_status()) if servers else None
        now_ms = int(self.console.site.now_s() * 1000)
        credentials = await valid_credentials(staff.client, now_ms) if options["kind"] == "program" else ()
        display_name = (await names_of(staff)).get(name, name)
        activity = {} if days is None else await activity_of(staff, name, display_name, days)
        return self.console.page(
            "application",
            staff,
            name=name,
            kind=KINDS.get(options["kind"]) or Kind(options["kind"], "", said("IP addresses")),
            is_radius=options["kind"] == "radius",
            peers=editable.peers_of(options),
            display_name=display_name,
            options=options,
            permitted=list(site.permitted_groups[name].names) if name in site.permitted_groups else [],
            unusable_group=await unusable(staff, (*options.get("permitted_groups", ()), *options.get("groups", ()))),
            fixed_peers=KINDS_WITH_FIXED_PEERS,
            is_removable=options["kind"] not in KINDS_WITHOUT_REMOVAL,
            password=options.get("password", "passcode"),
            first_factor=first_factor_of(options),
            entity_ids=options.get("entity_ids", ()),
            servers=servers,
            published=published,
            details={label: details[key] for key, label in DETAILS.items() if details.get(key)},
            credentials=[each for each in credentials if each.application == name],
            secret=secret,
            unmet=unmet,
            has_secret="secret" in options,
            is_starting=is_starting,
            pending=_list_pending(machines),
            disconnect_option=DISCONNECTING.get(options["kind"], ""),
            is_without_sessions=name in site.without_sessions,
            is_editable=name in site.editable,
            table=texts.dump_toml({"applications": {name: options}}),
            api_url=f"{tables['web']['address'].removesuffix(':443')}/api/v1"
            if {"api", "web"} <= tables.keys()
            else "",
            **activity,
        )

    @requires_session
    @with_passkey
    async def console_application_form(self, request: Request, staff: Staff) -> Response:
        site, tables = await site_of(staff)
        name = request.query_params.get("name", "")
        kind = request.query_params.get("kind", "")
        if present := await _load_form_values(staff, site, tables, name):
            return self._form(staff, site, tables, present)
        if name or kind not in site.addable:
            return self.console.go(APPLICATIONS, staff.visit.but(next="", notice="application_fixed"))
        new = Application(kind, (), checks_passwords=kind in {"radius", *WEB_KINDS} and site.has_directory)
        return self._form(staff, site, tables, Entered("", new, is_new=True, revision=site.revision))

    def _form(
        self, staff: Staff, site: GetSiteResponse, tables: Tables, entered: Entered, **objections: str
    ) -> Response:
        return self.console.page(
            "application-form",
            staff.with_notice("not_saved") if objections else staff,
            entered=entered,
            kind=KINDS[entered.application.kind],
            has_directory=site.has_directory,
            has_first_factor="saml" in site.addable,
            has_fixed_peers=entered.application.kind in KINDS_WITH_FIXED_PEERS,
            details=entered.details or Details(),
            own_id="" if entered.name == id_for(entered.display_name) else entered.name,
            base=tables.get("web", {}).get("address", "").removesuffix(":443"),
            objections=objections,
        )

    @requires_session
    async def console_application_saved(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        if form.get("kind") not in EDITABLE_KINDS:
            return self.console.back(staff.visit, "application_fixed")
        site, tables = await site_of(staff)
        entered = await asyncio.to_thread(parse_application_form, form, tables)
        if not entered.is_new and entered.revision != site.revision:
            return await self._save_outdated(request, form, staff, entered)
        return await self._save(request, form, staff, entered, site, tables)

    async def _save_outdated(self, request: Request, form: Mapping[str, str], staff: Staff, typed: Entered) -> Response:
        site, tables = await site_of(staff)
        if (present := await _load_form_values(staff, site, tables, typed.name)) is None:
            return self.console.go(APPLICATIONS, staff.visit.but(next="", notice="changed_meanwhile"))
        merged, conflicts = _merge_form(form, typed, present)
        entered = await asyncio.to_thread(parse_application_form, merged, tables)
        if conflicts:
            return self._form(staff, site, tables, entered, **conflicts)
        if _fields_of(entered) == _fields_of(present):
            page = address(APPLICATION, name=entered.name)
            return self.console.go(page, staff.visit.but(next="", notice="already_saved"))
        return await self._save(request, merged, staff, entered, site, tables)

    async def _save(
        self,
        request: Request,
        form: Mapping[str, str],
        staff: Staff,
        entered: Entered,
        site: GetSiteResponse,
        tables: Tables,
    ) -> Response:
        # With another revision, the cluster either refuses the change or recognizes the form as sent twice.
        if entered.revision == site.revision and (
            objections := await asyncio.to_thread(objections_to, entered, tables)
        ):
            return self._form(staff, site, tables, entered, **objections)
        if wrong := await unusable(staff, entered.details.groups if entered.details else ()):
            return self._form(staff, site, tables, entered, groups=wrong)
        if entered.revision == site.revision and (review := await self._review(request, form, staff, tables, entered)):
            return review
        message = _message_of(entered.application, entered.details)
        if (saml := entered.saml) and (saml.name_id, saml.acs_indexes, saml.attributes) != ("name", None, {}):
            choices = SamlChoices(name_id=saml.name_id, acs_indexes=saml.acs_indexes, attributes=saml.attributes)
            message.details.saml.CopyFrom(choices)
        if saml and is_plain_url(saml.slo_url):
            message.details.slo_url = saml.slo_url
        if entered.single_sign_on != entered.had_single_sign_on:
            message.details.single_sign_on = entered.single_sign_on
            message.details.switches_single_sign_on = not entered.is_new
        request_id = self.console.request_id(
            form, "application", entered.name, message.SerializeToString(deterministic=True).hex()
        )
        try:
            done = await staff.client.change_application(entered.name, message, entered.revision, request_id=request_id)
        except (errors.FailedPrecondition, errors.InvalidArgument) as error:
            if error.reason == "SITE_CHANGED":
                again = entered._replace(revision=site.revision) if entered.is_new else entered
                return self._form(staff.with_notice("changed_meanwhile"), site, tables, again)
            if error.reason in {"PASSKEY_NEEDED", "SESSION_OVER"}:
                raise
            return self._form(staff, site, tables, entered, **_objection_in(error))
        if done.secret or entered.is_new:
            unmet = [translated(UNMET[key]) % {"values": each} for key, each in saml.unmet.items()] if saml else []
            return await self._details(staff.with_notice("application_added"), entered.name, done.secret, unmet)
        return self.console.go(
            address(APPLICATION, name=entered.name), staff.visit.but(next="", notice="application_saved")
        )

    async def _review(
        self, request: Request, form: Mapping[str, str], staff: Staff, tables: Tables, entered: Entered
    ) -> Response | None:
        """The page that asks first, if a change to an application lets users in more easily; or that page's lists."""
        name = entered.name
        stored = tables.get("applications", {}).get(entered.name)
        is_download = "download" in request.query_params
        if entered.is_new or stored is None or ("reviewed" in form and not is_download):
            return None
        written = options_of(name, entered.application, entered.details)
        written |= {"single_sign_on": True} if entered.single_sign_on else {}
        options = {each: value for each, value in stored.items() if each not in _IN_FORM} | {
            each: written[each] for each in _IN_FORM if each in written
        }
        change = ProposedChange(application_tables=texts.dump_toml({"applications": {name: options}}).encode())
        if is_download:
            return await reviews.download(staff, change)
        if options == stored or not has_gains(checked := await reviews.dry_run_change(staff, change)):
            return None
        fields = {field: value for field, value in form.items() if field not in {"attempt", "back"}}
        review = reviews.review_of(checked, await labels_of(staff), staff.clock)
        return self.console.page("application-preview", staff, name=name, fields=fields, review=review)

    @requires_session
    @with_passkey
    async def console_application_ask(self, request: Request, staff: Staff) -> Response:
        """Ask before an application is removed, or its secret is replaced."""
        name = request.query_params.get("name", "")
        site = await staff.client.get_site()
        if name not in site.editable:
            return self.console.go(APPLICATIONS, staff.visit.but(next="", notice="application_fixed"))
        is_removal = request.query_params.get("do") == "remove"
        values = {"name": name, "display_name": (await names_of(staff)).get(name, name), "revision": site.revision}
        kind = (await site_of(staff))[1]["applications"][name]["kind"]
        keeps_id = kind in KINDS_WITH_FIXED_PEERS
        return self.console.page("application-confirm", staff, is_removal=is_removal, keeps_id=keeps_id, **values)

    @requires_session
    async def console_application_done(self, request: Request, staff: Staff) -> Response:
        form = await form_of(request)
        name = form.get("name", "")
        revision = number_in(form, "revision")
        request_id = self.console.request_id(form, form.get("do", ""), name)
        if form.get("do") == "remove":
            await staff.client.change_application(name, None, revision, request_id=request_id)
            return self.console.go(APPLICATIONS, staff.visit.but(next="", notice="application_removed"))
        _, tables = await site_of(staff)
        if (kept := editable.application_of(name, tables.get("applications", {}).get(name, {}))) is None:
            return self.console.back(staff.visit, "application_fixed")
        message = _message_of(kept, editable.details_of(tables["applications"][name]))
        try:
            done = await staff.client.change_application(
                name, message, revision, new_secret=True, request_id=request_id
            )
        except errors.FailedPrecondition as error:
            if error.reason != "SITE_CHANGED":
                raise
            return self.console.go(address(APPLICATION, name=name), staff.visit.but(next="", notice="secret_kept"))
        return await self._details(staff.with_notice("secret_replaced"), name, done.secret)


def _list_pending(machines: ListMachinesResponse) -> list[str]:
    return [each.name for each in machines.machines if is_pending(each, machines)]


async def _load_form_values(staff: Staff, site: GetSiteResponse, tables: Tables, name: str) -> Entered | None:
    """What the form for this application begins with. None if the console can't change it."""
    options = tables.get("applications", {}).get(name, {})
    if name not in site.editable or (found := editable.application_of(name, options)) is None:
        return None
    shown = (await names_of(staff)).get(name, name)
    is_shared = bool(options.get("single_sign_on"))
    entered = Entered(name, found, False, site.revision, shown, editable.details_of(options))
    entered = entered._replace(single_sign_on=is_shared, had_single_sign_on=is_shared)
    return entered._replace(before=fingerprint(_fields_of(entered)))


def _fields_of(entered: Entered) -> dict[str, str]:
    """The form's fields that can be edited. An empty one is a check box that is not ticked."""
    details = entered.details or Details()
    checks_passwords = entered.application.checks_passwords
    fields = {
        "name": entered.display_name,
        "peers": "\n".join(entered.application.peers),
        "entity_ids": "\n".join(details.entity_ids),
        "application_id": details.application_id,
        "service_accounts": "\n".join(details.service_accounts),
        "groups": "\n".join(details.groups),
        "single_sign_on": "1" * entered.single_sign_on,
    }
    if entered.application.kind in WEB_KINDS:
        return fields | {"first_factor": "directory" if checks_passwords else "application"}
    return fields | {"password": "ldap" if checks_passwords else "passcode"}


def _merge_form(form: Mapping[str, str], entered: Entered, present: Entered) -> Merged[str]:
    """Turn a form of an earlier revision into one of the present revision, with the changes of both authors."""
    values, conflicts = merge(entered.before, _fields_of(entered), _fields_of(present))
    values |= {"revision": str(present.revision), "before": present.before}
    values["had_single_sign_on"] = "1" * present.single_sign_on
    if "name" in conflicts:
        conflicts["display_name"] = conflicts.pop("name")
    return Merged({name: value for name, value in {**form, **values}.items() if value}, conflicts)


def _message_of(application: Application, details: Details | None) -> EditableApplication:
    further = ApplicationDetails(**asdict(details)) if details else None
    return EditableApplication(**asdict(application), details=further)


def _objection_in(error: errors.WatchwordError) -> dict[str, str]:
    """The cluster's refusal, by the field that it concerns."""
    field = error.field if isinstance(error, errors.InvalidArgument) else ""
    field = "service_accounts" if error.reason == "SERVICE_ACCOUNT_IS_USER" else field
    if field in WRONG_DETAILS:
        return {field: WRONG_DETAILS[field]}
    return {"site_error": CONFLICT if error.reason == "APPLICATION_CONFLICT" else str(error)}


def parse_application_form(form: Mapping[str, str], tables: Tables) -> Entered:
    """Pasted metadata adds to the entity IDs and URLs. An existing application keeps its kind of subject."""
    kind = form["kind"]
    shown = " ".join(form.get("name", "").split())
    is_new = "new" in form
    name = form.get("id", "").strip() or id_for(shown)
    peers = re.split(r"[\s,;]+", form.get("peers", ""))
    entity_ids = form.get("entity_ids", "").split()
    saml = importing.metadata_from_entries(entity_ids, _distinct(peers)) if kind == "saml" and is_new else None
    if (metadata := form.get("metadata", "").strip()) and saml:
        with suppress(Unreadable):
            saml = _with_metadata(saml, metadata, has_groups=bool(form.get("groups", "").strip()))
            metadata = ""
    stored = {} if is_new else tables.get("applications", {}).get(name, {})
    details = Details(
        saml.entity_ids if saml else _distinct(entity_ids),
        kind == "oidc" and (is_new or stored.get("subject") == "permanent_id"),
        "" if shown == name and kind != "entra" else shown,  # the ID is the default
        _distinct(form.get("groups", "").splitlines()),
        form.get("application_id", "").strip(),
        _distinct(form.get("service_accounts", "").splitlines()),
    )
    is_web = kind in WEB_KINDS
    checks_passwords = form.get("first_factor") != "application" if is_web else form.get("password") == "ldap"
    listed = editable.peers_of(stored) if stored and kind in KINDS_WITH_FIXED_PEERS else _distinct(peers)
    listed = saml.acs_urls if saml else listed
    application = Application(kind, listed, checks_passwords)
    revision = number_in(form, "revision")
    is_simple = kind in KINDS_WITH_SECRET and not is_web and details == Details()
    has_details = not is_simple or (stored and editable.details_of(stored))
    return Entered(
        name,
        application,
        is_new,
        revision,
        shown,
        details if has_details else None,
        metadata,
        saml,
        form.get("metadata", ""),
        is_web and "single_sign_on" in form,
        is_web and "had_single_sign_on" in form,
        form.get("before", ""),
    )


def _with_metadata(typed: importing.ImportedMetadata, metadata: str, *, has_groups: bool) -> importing.ImportedMetadata:
    """A URL that was only typed has no index. Raises Unreadable."""
    found = importing.import_metadata([provider_in(metadata.encode())], has_groups=has_groups)
    both = importing.metadata_from_entries(typed.entity_ids + found.entity_ids, typed.acs_urls + found.acs_urls)
    if {*both.acs_urls} != {*found.acs_urls}:
        found = found._replace(acs_urls=both.acs_urls, acs_indexes=())
    is_alone = len(both.entity_ids) == 1
    return found._replace(entity_ids=both.entity_ids, slo_url=found.slo_url if is_alone else "")


def _distinct(texts: list[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(filter(None, map(str.strip, texts))))


def objections_to(entered: Entered, tables: Tables) -> dict[str, str]:
    """Return what is wrong with the form, by field. `site_error` is about the site as a whole."""
    found = {}
    name = entered.name
    application = entered.application
    details = entered.details
    others = tables.get("applications", {})
    if not SECRET_NAME.fullmatch(name) or name.startswith(GENERATED):
        found["id"] = WRONG_NAME
    elif entered.is_new and (name in others or name in OWN_PAGES):
        found["display_name" if name == id_for(entered.display_name) else "id"] = NAME_TAKEN
    if entered.single_sign_on and not application.checks_passwords:
        found["site_error"] = NEEDS_PASSWORD
    if entered.unreadable_metadata:
        return found | {"metadata": WRONG_METADATA}
    found |= {field: WRONG_DETAILS[field] for field in wrong_details(application.kind, details or Details())}
    try:
        check_groups(details.groups if details else (), name)
    except ConfigurationError:
        found["groups"] = WRONG_DETAILS["groups"]
    if not has_plain_peers(application):
        found["peers"] = WRONG_PEERS.get(application.kind, WRONG_NETWORKS)
    if not found:
        site = tables | {"applications": others | {name: options_of(name, application, details)}}
        try:
            services.validate_site_file(texts.dump_toml(site).encode())
        except SiteError as error:
            found |= {"peers": ADDRESS_TAKEN} if error.field == "addresses" else {"site_error": MISFIT}
    return found
