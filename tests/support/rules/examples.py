"""Access rules for tests, as text of the site file."""

from tests.support.rules.organization import PHONE
from watchword.access import AccessContext
from watchword.v1 import people_pb2 as people

BY_PHONE = {
    "phone": PHONE,
    "method": people.METHOD_PHONE_CALL,
    "allowed": people.Methods(methods=[people.METHOD_TEXT_MESSAGE]),
}
WIKI = AccessContext("wiki", password_checked=True)


def rule(*lines: str, name: str = "One") -> str:
    return "\n".join(("[[rules]]", f'name = "{name}"', *lines, ""))


WEEK = rule('remember = "7d"')


def known(*applications: str) -> str:
    """A rule that has ended, and so only makes these applications known."""
    return rule(f"applications = {list(applications)}", "until = 2020-01-01", name="Known applications")
