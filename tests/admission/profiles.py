"""The certificates with which a history itself acts. No draw revokes them."""

import shutil

from tests.admission.site import OPERATOR, Site

STAFF = ("desk", "hr")  # two operators, so that a restore can undo one
HELPDESK = "helpdesk"
SERVICES = "services"  # stands for the portal, the console, the app's server, the HTTP API and the connectors
PAGES = "pages"  # the sign-in pages
CONNECTOR = "directory"
PRISTINE = "pristine"  # a front end that has never heard of a later incarnation
ROLES = {
    **dict.fromkeys(STAFF, ("operator",)),
    HELPDESK: ("helpdesk",),
    SERVICES: ("portal", "console", "relay", "caller", "mailer", "api"),
    PAGES: ("frontend", "sessions"),
    CONNECTOR: ("connector",),
}


def add_profiles(site: Site) -> None:
    """Replaces those that exist."""
    for name in (*ROLES, PRISTINE):
        shutil.rmtree(site.root / name, ignore_errors=True)
    shutil.copytree(site.root / OPERATOR, site.root / PRISTINE)
    for name, roles in ROLES.items():
        site.add_client(name, *roles)
