"""Reads from a site file which programs own users. It is pure."""

from cluster.services.errors import invalid
from cluster.services.site.file_facts import applications_in, programs_in
from cluster.state.site.permitted_option import OPTION as PERMITTED
from cluster.state.site.records import USERS_MAX_DEFAULT, USERS_MAX_MOST


def owners_in(file: bytes) -> dict[str, int]:
    """The `users_max` of each program with `own_users`. Raises CallError (INVALID_ARGUMENT)."""
    applications = applications_in(file)
    owners = {}
    for name, program in programs_in(file).items():
        options = applications[name]
        if options.get("own_users") is not True:
            continue
        users_max = options.get("users_max", USERS_MAX_DEFAULT)
        if not program.password_checked:
            raise invalid("file", f"must set password_checked for {name}, because it has own_users")
        if options.get(PERMITTED):
            raise invalid("file", f"must not have {PERMITTED} for {name}, because it has own_users")
        if type(users_max) is not int or not 0 < users_max <= USERS_MAX_MOST:
            raise invalid("file", f"must have a users_max of 1 to {USERS_MAX_MOST:,} for {name}")
        owners[name] = users_max
    return owners
