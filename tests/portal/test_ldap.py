"""The portal asks a real OpenLDAP server for the password, after the code."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.portal.fake import CODE, FakePortalCluster, a_user
from tests.support.portal.visitor import Visitor, alert, title
from tests.support.radius.openldap import PASSWORD, OpenLdap
from tests.support.web.in_process import web


@pytest.fixture
def ldap(tmp_path: Path) -> Iterator[OpenLdap]:
    started = OpenLdap(tmp_path)
    yield started
    started.close()


def test_a_code_then_a_password_of_a_directory(tmp_path: Path, ldap: OpenLdap) -> None:
    place = tmp_path / "web"
    place.mkdir()
    options = f'servers = ["{ldap.tls}"]\nca_file = "{ldap.ca_file}"\nbind_as = "uid={{user}},dc=example"\n'
    cluster = FakePortalCluster(codes={CODE}, own=a_user(user_id="alice"))
    visitor = Visitor(web(place, f"[portal.ldap]\n{options}", cluster))
    visitor.post("/", user="alice")
    visitor.post("/code", code=CODE)
    assert title(visitor.post("/password", password="wrong")) == "Enter your Windows password"
    assert title(visitor.post("/password", password=PASSWORD)) == "Security info"
    assert alert(visitor.get("/me")) == ""
