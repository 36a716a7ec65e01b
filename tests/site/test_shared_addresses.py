"""Two applications may have one address if a NAS-Identifier or a port tells them apart."""

from contextlib import nullcontext

import pytest

from frontends.site import services
from frontends.site.reading import SiteError
from tests.support.state.applications import FILE

RADIUS, LDAP = 'kind = "radius"\nsecret = "secret:a{}"', 'kind = "ldap"'


@pytest.mark.parametrize(
    ("kind", "first", "second", "is_valid"),
    [
        (RADIUS, 'nas_identifiers = ["a"]', 'nas_identifiers = ["b"]', True),
        (RADIUS, 'nas_identifiers = ["a"]', 'nas_identifiers = ["b", "a"]', False),
        (RADIUS, "", 'nas_identifiers = ["b"]', False),
        (LDAP, "", "port = 1636", True),
        (LDAP, "port = 1636", "port = 1636", False),
        (LDAP, "", "port = 0", False),
    ],
)
def test_two_applications_at_one_address(kind, first, second, is_valid):
    tables = (
        f'[applications.a{n}]\n{kind.format(n)}\naddresses = ["10.0.0.1"]\n{each}\n'
        for n, each in enumerate((first, second))
    )
    with nullcontext() if is_valid else pytest.raises(SiteError, match="is taken"):
        services.validate_site_file(FILE + "".join(tables).encode())
