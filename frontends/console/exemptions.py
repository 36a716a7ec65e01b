"""The wording of the report of exemptions."""

import re
from collections.abc import Mapping, Sequence
from typing import Final

from frontends.web.languages import said, translated

SCOPE: Final = said(
    "This report covers only sign-ins that ask Watchword. Systems that don’t ask it are not covered, and neither are the options of servers that are configured by hand."  # noqa: E501
)
NOT_COUNTED: Final = said("Uses before %(time)s were not all counted. Choose a shorter period.")
CAUSES: Final = {
    "skip": said("A rule skips the second factor"),
    "allow": said("A rule admits users who have not enrolled"),
    "enroll": said("The password is enough to enroll"),
    "forward": said("Forwarded to the other RADIUS server"),
    "remember": said("Remembered browser"),
    "bypass": said("Bypass code"),
    "exempt_networks": said("The application exempts networks"),
    "remember_call_s": said("An earlier call or approval counts again"),
    "require_token": said("The application admits users who have not enrolled"),
    "require_user_match": said("The application admits unknown users"),
    "on_unavailable": said("The password is enough during an outage"),
    "remember_s": said("An earlier second factor counts again"),
    "single_sign_on": said("A sign-in at another application counts here"),
    "offline": said("A PC accepts a security key without asking Watchword"),
    "service_accounts": said("Service accounts"),
    "code_only": said("A code is the only factor"),
    "any_application": said("A front end can choose its own application"),
}
# The title and the explanation of each section.
RISKS: Final = {
    "one_factor": (said("One factor only"), said("A password or a code alone is enough.")),
    "earlier_factor": (
        said("An earlier second factor counts"),
        said("These users have given a second factor, and aren’t asked again for a while."),
    ),
    "other_proof": (
        said("Another proof replaces the second factor"),
        said("The helpdesk, a PC or another system checks the user."),
    ),
}
CONDITIONS: Final = {
    "groups": said("Groups"),
    "named users": said("Users"),
    "hours": said("Time periods"),
    "networks": said("Networks"),
    "certificate": said("Certificate"),
    "API key": said("API key"),
    "duration": said("Duration"),
    "some memberships are unknown": said("Some memberships are unknown"),
    "also for disabled users until the copy on the PC expires": said(
        "Also for disabled users until the copy on the PC expires"
    ),
    "at any time and from any network": said("At any time and from any network"),
    "no longer in effect": said("No longer in effect"),
}
_CONDITION: Final = re.compile(f"(?:^|(?<=; ))(?:{'|'.join(CONDITIONS)})(?=:|$)")


def translate_row(columns: Sequence[str], cells: Sequence[str], labels: Mapping[str, str]) -> tuple[str, ...]:
    """A row with the reader's words in place of keywords. `labels` are the names of the applications."""
    row = dict(zip(columns, cells, strict=True))
    name = row["application"]
    others = translated(said("All other applications"))
    row["application"] = others if name == "*" else labels.get(name, name)
    row["cause"] = translated(CAUSES.get(row["cause"], row["cause"]))
    if row.get("risk") in RISKS:
        row["risk"] = translated(RISKS[row["risk"]][0])
    if "uses" not in row:  # it is a row of the exempt users
        return tuple(row.values())
    row["condition"] = _CONDITION.sub(lambda found: translated(CONDITIONS[found[0]]), row["condition"])
    row["uses"] = row["uses"] or translated(said("Not recorded"))
    return tuple(row.values())
