"""The routes of `[console]`."""

from typing import Final

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.routing import Route

from connectors.configuration import read_secret_bytes
from frontends.addresses import parse_network
from frontends.console import manual
from frontends.console.applications import ApplicationPages
from frontends.console.audit_trail import AuditPages
from frontends.console.backups import BackupPages
from frontends.console.branding import BRANDING, BrandingPages
from frontends.console.callers import CallerPages
from frontends.console.checklist import Checklist
from frontends.console.choices import ChoiceLists
from frontends.console.connectors import ConnectorPages
from frontends.console.deleted_users import DeletedUserPages
from frontends.console.documents import Documents
from frontends.console.groups import GroupPages
from frontends.console.local_users import LocalUserPages
from frontends.console.options import ConsoleOptions
from frontends.console.overview import Overview
from frontends.console.pages import APPLICATION, START, Console
from frontends.console.permitted_groups import PermittedGroupPages
from frontends.console.phone_changes import PhoneChangePages
from frontends.console.reports import Reports
from frontends.console.rules import RulePages
from frontends.console.servers import ServerPages
from frontends.console.settings import SettingsPages
from frontends.console.sign_in import ConsoleSignIn
from frontends.console.sign_ins import SignInPages
from frontends.console.staff_list import StaffList
from frontends.console.token_import import TOKEN_IMPORT, TokenImportPages
from frontends.console.token_stock import TokenStock
from frontends.console.user_change import UserChange
from frontends.console.user_forms import UserForms
from frontends.console.user_import import IMPORT, ImportPages
from frontends.console.user_list import UserListPages
from frontends.console.user_page import UserPage
from frontends.console.visit import VISIT_S, ConsoleVisit
from frontends.sign_in.sessions import Passwords
from frontends.web.forms import FormSealer
from frontends.web.site import WebService, WebSite
from frontends.web.visits import Visits

PARTS: Final = (
    ConsoleSignIn,
    Overview,
    UserPage,
    UserChange,
    PhoneChangePages,
    CallerPages,
    UserForms,
    UserListPages,
    DeletedUserPages,
    GroupPages,
    Checklist,
    ChoiceLists,
    SignInPages,
    AuditPages,
    Reports,
    ConnectorPages,
    LocalUserPages,
    SettingsPages,
    ImportPages,
    TokenStock,
    TokenImportPages,
    BrandingPages,
    StaffList,
    ApplicationPages,
    PermittedGroupPages,
    RulePages,
    ServerPages,
    BackupPages,
    Documents,
)


def console_service(options: ConsoleOptions, site: WebSite) -> WebService:
    """Build the console's routes. Raises ConfigurationError."""
    manual.guides()  # read now, so that no page waits for the disk
    client = site.sign_ins.cluster
    passwords = (
        None
        if options.ldap is None
        else Passwords.from_options(options.ldap, site.directory, site.sign_ins, APPLICATION)
    )
    keys = [read_secret_bytes(each, site.directory, "console.cookie_keys") for each in options.cookie_keys]
    # With keys of its own, staff stay signed in when the program gets another service.
    forms = FormSealer(keys, site.now_s) if keys else site.forms
    visits = Visits(forms, Console.service, ConsoleVisit, VISIT_S, "/" if options.own_host_name else "/console")
    console = Console(site, visits, client, passwords)
    pages = (route for part in PARTS for route in part(console).routes())
    networks = tuple(parse_network(each, "console.networks") for each in options.networks or ()) or None
    return WebService(
        "console", (*pages, Route("/", console_start)), uploads=(IMPORT, TOKEN_IMPORT, BRANDING), networks=networks
    )


async def console_start(_: Request) -> Response:
    """Redirect the root URL to the console. If a portal is also served, its routes take precedence."""
    return RedirectResponse(START, 303)
