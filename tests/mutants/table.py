"""The table of all mutants."""

import re

from tests.mutants import (
    access,
    access_changes,
    alerts,
    api,
    audit_trail,
    authority,
    browsers,
    call_stream,
    claims,
    comparisons,
    console,
    credentials,
    deleted_users,
    directory,
    failover,
    first_factor,
    gateways,
    groups,
    hazards,
    histories,
    joining,
    ldap_proxy,
    locations,
    logons,
    offsite,
    pages,
    passwordless,
    permitted,
    problems,
    promises,
    repair,
    rules,
    saml,
    shares,
    site,
    site_file,
    site_guards,
    speed,
    web_applications,
    web_tokens,
)
from tests.mutants.mutant import Mutant, Scenario


def _of_hazards() -> list[Mutant]:
    return [
        Mutant(remedy.name, f"hazard {remedy.row}", remedy.take_out, Scenario(remedy.test), re.escape(remedy.complaint))
        for remedy in hazards.HAZARDS
    ]


MUTANTS: tuple[Mutant, ...] = (
    *_of_hazards(),
    *histories.mutants(),
    *promises.PROMISES,
    *audit_trail.AUDIT_TRAIL,
    *credentials.CREDENTIALS,
    *access.MUTANTS,
    *access_changes.MUTANTS,
    *claims.MUTANTS,
    *web_applications.MUTANTS,
    *api.API,
    *ldap_proxy.LDAP_PROXY,
    *gateways.GATEWAYS,
    *site_file.SITE_FILE,
    *repair.REPAIR,
    *site.SITE,
    *site_guards.SITE_GUARDS,
    *rules.RULES,
    *console.CONSOLE,
    *joining.JOINING,
    *offsite.OFFSITE,
    *problems.PROBLEMS,
    *saml.SAML,
    *speed.MUTANTS,
    *shares.MUTANTS,
    *call_stream.MUTANTS,
    *locations.MUTANTS,
    *web_tokens.MUTANTS,
    *browsers.MUTANTS,
    *first_factor.MUTANTS,
    *passwordless.MUTANTS,
    *logons.MUTANTS,
    *pages.MUTANTS,
    *deleted_users.MUTANTS,
    *failover.MUTANTS,
    *authority.MUTANTS,
    *alerts.MUTANTS,
    *directory.MUTANTS,
    *groups.MUTANTS,
    *permitted.MUTANTS,
    *comparisons.MUTANTS,
)
BY_NAME = {mutant.name: mutant for mutant in MUTANTS}
