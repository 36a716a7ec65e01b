"""Advises a separate directory account where wrong passwords still reach the one in `bind_name`. It is pure."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from cluster.services.problems.services import own_user_of
from cluster.services.site.file_facts import applications_in, tables_in
from cluster.state.apply import State
from cluster.state.users import claims, resolver
from watchword.names import bare_name, normalised_name
from watchword.problems import notice
from watchword.v1.problems_pb2 import SiteProblem


class OwnAccount(NamedTuple):
    """`applications` are the LDAP applications that list the account."""

    lease: str
    name: str
    applications: tuple[str, ...]


def own_accounts_in(file: bytes) -> list[OwnAccount]:
    """This may take long for a large file. The file is not validated here, so values of other types are skipped."""
    tables = tables_in(file)
    found = []
    further = tables["directories"] if isinstance(tables.get("directories"), dict) else {}
    directories = {"directory": tables.get("directory")} | {f"directory-{name}": each for name, each in further.items()}
    listed = {
        application: {_comparable(str(name)) for names in lists if isinstance(names, list) for name in names}
        for application, options in applications_in(file).items()
        for lists in [(options.get("service_accounts"), options.get("checked_service_accounts"))]
    }
    for program, table in directories.items():
        if isinstance(table, dict) and (name := _comparable(str(table.get("bind_name", "")))):
            applications = tuple(each for each, names in listed.items() if name in names)
            found.append(OwnAccount(str(table.get("lease", program)), name, applications))
    return found


def _comparable(name: str) -> str:
    return bare_name(name) or normalised_name(name)


def problems(accounts: Sequence[OwnAccount], state: State) -> Iterator[SiteProblem]:
    for account in accounts:
        users = (*resolver.spelled_like(state, account.name), own_user_of(state, account.lease))
        uses = [f"the LDAP application {name} lists it" for name in account.applications]
        if any(claims.is_active(state, name, state.position.stamp_ms) for name in users):
            uses.append("it is an enabled Watchword user's")
        if uses:
            text = (
                f"wrong passwords can lock the account in bind_name of {account.lease}, because {' and '.join(uses)}:"
                " give Watchword a separate account that no item selects"
            )
            yield notice("bind_account_shared", text, subject=account.lease)
