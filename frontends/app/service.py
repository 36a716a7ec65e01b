"""The routes of `[app]`."""

from connectors.look import Look
from frontends.app.activation import Activation
from frontends.app.installed import Installed
from frontends.app.options import AppOptions
from frontends.app.pages import STEP_S, AppPages, Step
from frontends.app.questions import Questions
from frontends.app.store_app import PATH, StoreApp
from frontends.web.site import WebService, WebSite
from frontends.web.visits import Visits
from watchword.app_calls import AppCalls


def app_service(options: AppOptions, site: WebSite, look: Look) -> WebService:
    """Build the app's routes."""
    cluster = site.cluster
    assert isinstance(cluster, AppCalls), "InternalClient has them"
    app = AppPages(site, Visits(site.forms, AppPages.service, Step, STEP_S), cluster)
    parts = (Questions(app), Activation(app), Installed(app, look))
    routes = tuple(route for each in parts for route in each.routes())
    if not options.store_app:
        return WebService("app", routes)
    return WebService("app", (*routes, *StoreApp(site, cluster).routes()), from_other_sites=(PATH,))
