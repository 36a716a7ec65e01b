"""Lets tests restrict applications that are in no site file, as at a site whose front ends are configured by hand."""

import re
import tomllib

from watchword import errors

_UNKNOWN = re.compile("would restrict no one through the application")


async def introduce_applications(frontend, rule_file: str) -> None:
    """Make the applications of these rules known, each by a sign-in with a name that no user has."""
    rules = tomllib.loads(rule_file).get("rules", ())
    for application in sorted({name for rule in rules for name in rule.get("applications", ())}):
        await frontend.verify("not-a-user", "000000", application=application)


async def replace_rules(operator, frontend, rule_file: str, **options):
    """Replace the present rules. If the cluster doesn't know one of their applications, introduce them first."""
    revision = (await operator.get_rules()).revision
    try:
        return await operator.replace_rules(rule_file.encode(), revision, **options)
    except errors.InvalidArgument as error:
        if not _UNKNOWN.search(str(error)):
            raise
    await introduce_applications(frontend, rule_file)
    return await operator.replace_rules(rule_file.encode(), revision, **options)
