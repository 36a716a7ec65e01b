"""Explains problems of the cluster and its connectors, and what to do about them."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from markupsafe import Markup, escape

from frontends.console.clock import Clock
from frontends.console.connectors import DIRECTORY
from frontends.console.pages import address
from frontends.web.languages import said, translated
from watchword.v1.console_pb2 import OverviewProblem


class Plain(NamedTuple):
    """The wording of a problem. `page` is where it can be fixed, and `label` is the text of the button to that page.

    `title` and `text` may use `%(subject)s`, `%(count)s`, `%(since)s`, `%(until)s` and `%(text)s`.
    """

    title: str
    text: str = ""
    label: str = ""
    page: str = ""


PROBLEMS: Final[Mapping[str, Plain]] = {
    "no_quorum": Plain(
        said("No user can sign in, because most servers are offline."),
        said("Start them, or repair the network between them."),
    ),
    "node_away": Plain(
        said("%(subject)s is offline."),
        said("The other servers have taken over. Restart it before another one fails."),
    ),
    "connector_away": Plain(
        said("The connector %(subject)s is not running."), said("Its work is on hold until you restart it.")
    ),
    "mail_failed": Plain(
        said("Emails that could not be delivered: %(count)s."),
        said("Check the reasons, then retry."),
        said("View emails"),
        "/mail",
    ),
    "mail_waits": Plain(
        said("Delayed emails: %(count)s."),
        said("The email connector or the mail server may be offline."),
        said("View emails"),
        "/mail",
    ),
    "run_waits": Plain(
        said("A synchronization would disable or remove many users: %(count)s."),
        said("Nothing is changed until an operator approves it."),
        said("Review"),
        "/directory",
    ),
    "run_failed": Plain(
        said("The directory %(subject)s can’t be synchronized."),
        said("Reason: “%(text)s”."),
        said("Review"),
        "/directory",
    ),
    "change_waits": Plain(
        said("Directory changes to staff accounts that need approval: %(count)s."),
        said("An operator can review them with “watchword user approve”."),
    ),
    "failure_budget": Plain(
        said("Too many sign-ins have failed at %(subject)s."),
        said(
            "This may be an attack. Until %(until)s, codes work there only from IP addresses that the user has used "
            "recently."
        ),
    ),
    "server_failed": Plain(said("%(subject)s can’t use one of its servers."), said("Reason: “%(text)s”.")),
    "unsafe_setting": Plain(said("The setting %(subject)s has an unsafe value."), "%(text)s"),
    "certificate_ends": Plain(
        said("The certificate of %(subject)s expires %(until)s."),
        said("Renew it before then, or the program will stop working."),
    ),
    "archive_lags": Plain(
        said("The archive of %(subject)s is behind."),
        said("If all servers were lost now, the latest changes would be, too."),
    ),
    "no_backup": Plain(said("There is no recent backup."), said("Create one with “watchword backup create”.")),
    "route_failed": Plain(
        said("Calls or text messages through %(subject)s are failing."),
        said("Reason: “%(text)s”."),
        said("View phone status"),
        "/phones",
    ),
    "country_closed_itself": Plain(
        said("Calls and text messages to %(subject)s were blocked automatically."),
        said("Very few were confirmed, which may indicate toll fraud. Investigate before you allow the country again."),
        said("View phone status"),
        "/phones",
    ),
}


class Shown(NamedTuple):
    title: Markup
    text: Markup
    label: str
    page: str
    is_urgent: bool


def shown(problem: OverviewProblem, clock: Clock) -> Shown:
    """Format a problem for display. A node's own problems have only their English text for operators."""
    plain = PROBLEMS.get(problem.name)
    if plain is None:
        return Shown(escape(problem.subject), escape(problem.text), "", "", problem.urgent)
    values = {
        "subject": problem.subject,
        "count": problem.count,
        "since": clock.moment(problem.since_ms),
        "until": clock.moment(problem.until_ms),
        "text": problem.text,
    }
    title, text = (escape(translated(each)) % values for each in (plain.title, plain.text))
    page = f"/console{plain.page}" if plain.page else ""
    if page == DIRECTORY:
        page = address(page, name=problem.subject)
    return Shown(title, text, plain.label, page, problem.urgent)
