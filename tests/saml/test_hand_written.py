"""`site import` moves a hand-written identity provider into the site, and no gateway notices."""

import pytest

from frontends.site.reading import SiteError
from tests.support.saml.documents import ACS, ENTITY
from tests.support.site.hand_written import ACCOUNT, LDAP, WEB, effective, imported, managed

FILE = f"""{WEB}[[saml.clients]]
application_key = "gate"
name = "VPN"
signing_key = "file:old.pem"
entity_ids = ["{ENTITY}"]
acs_urls = ["{ACS}"]
first_factor = "directory"
[[saml.ldap]]
{LDAP}{ACCOUNT}"""


def test_an_imported_application_keeps_its_key_and_its_name(tmp_path):
    assert managed(imported(tmp_path, web=FILE), tmp_path)["web"] == effective(tmp_path / "web.toml", "web")
    with pytest.raises(SiteError, match="can't keep its name"):
        imported(tmp_path, web=FILE.replace('"gate"', '"Gate"'))
