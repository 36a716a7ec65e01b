"""The problems of the applications in a site file. It is pure, and may take long for a large file."""

from collections.abc import Collection
from typing import NamedTuple

from cluster.services.site.file_facts import applications_in, tables_in
from cluster.state.site.declarations import has_default_first_factor
from watchword.problems import warning
from watchword.v1.problems_pb2 import SiteProblem


class DefaultPasswordChecks(NamedTuple):
    """The OpenID Connect applications that ask for the directory's password by default.

    `secrets` are the passwords of the service accounts at the directories that could check it.
    """

    applications: tuple[str, ...] = ()
    secrets: frozenset[str] = frozenset()

    def find_problems(self, secrets_of_oidc: Collection[str]) -> list[SiteProblem]:
        """Warn about each of them, unless the cluster gives such a secret to their service."""
        if not self.secrets.isdisjoint(secrets_of_oidc):
            return []
        if self.secrets:
            effect = "may refuse sign-ins, because it has no first_factor, and its service has not got the directory"
        else:
            effect = "refuses all sign-ins, because it has no first_factor, and no directory is synchronized"
        advice = 'use `watchword site edit` to set it to "directory", or to "application" if that checks passwords'
        return [warning("no_password_check", f"{name} {effect}: {advice}", subject=name) for name in self.applications]


def default_password_checks_in(file: bytes) -> DefaultPasswordChecks:
    tables = tables_in(file)
    further = tables.get("directories")
    directories = [tables.get("directory"), *(further.values() if isinstance(further, dict) else ())]
    secrets = frozenset(
        str(directory.get("password")).removeprefix("secret:")
        for directory in directories
        if isinstance(directory, dict) and directory.get("items") and directory.get("check_passwords", True)
    )
    names = tuple(name for name, options in applications_in(file).items() if has_default_first_factor(options))
    return DefaultPasswordChecks(names, secrets)
