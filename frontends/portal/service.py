"""The routes of `[portal]`."""

from frontends.portal.caller_proof import CallerProof
from frontends.portal.enrollment import Enrollment
from frontends.portal.first_pin import FirstPin
from frontends.portal.options import PortalOptions
from frontends.portal.own_page import OwnPage
from frontends.portal.pages import APPLICATION, Portal
from frontends.portal.phone_app import PhoneApp
from frontends.portal.phone_sign_in import PhoneSignIn
from frontends.portal.phones import Phones
from frontends.portal.second_proof import SecondProof
from frontends.portal.sign_in import PortalSignIn
from frontends.portal.visit import VISIT_S, PortalVisit
from frontends.sign_in.sessions import Passwords
from frontends.web.passkeys import PasskeyDomain
from frontends.web.site import WebService, WebSite
from frontends.web.visits import Visits


def portal_service(options: PortalOptions, site: WebSite) -> WebService:
    """Build the portal's routes. Raises ConfigurationError."""
    cluster = site.sign_ins.cluster
    passwords = (
        None
        if options.ldap is None
        else Passwords.from_options(options.ldap, site.directory, site.sign_ins, APPLICATION)
    )
    visits = Visits(site.forms, Portal.service, PortalVisit, VISIT_S)
    passkey_domain = PasskeyDomain(cluster.begin_passkey)
    portal = Portal(site, visits, cluster, passkey_domain, passwords, options.phones)
    sign_in = PortalSignIn(portal)
    enrollment = Enrollment(portal, sign_in)
    parts = (
        sign_in,
        enrollment,
        FirstPin(portal, sign_in),
        OwnPage(portal),
        CallerProof(portal),
        SecondProof(portal),
        Phones(portal, enrollment),
        PhoneSignIn(portal, sign_in),
        PhoneApp(portal, enrollment),
    )
    return WebService("portal", tuple(route for each in parts for route in each.routes()))
