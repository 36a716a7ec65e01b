"""The problems of the applications in a site file. It is pure, and may take long for a large file."""

from cluster.services.site.file_facts import applications_in
from watchword.problems import warning
from watchword.v1.problems_pb2 import SiteProblem


def without_password(file: bytes) -> list[SiteProblem]:
    """Warn about each OpenID Connect application for which neither side is known to check a password."""
    advice = 'use `watchword site edit` to set its first_factor to "directory", or to "application" if it checks one'
    return [
        warning("no_first_factor", f"{name} signs users in without a password: {advice}", subject=name)
        for name, options in applications_in(file).items()
        if options.get("kind") == "oidc" and not options.get("first_factor") and not options.get("password_checked")
    ]
