"""Users of Active Directory sign in at real applications, in Chromium. All tests share one site."""

import pytest

from tests.sso import relying_parties, service_providers
from tests.sso.fixtures import organization
from tests.support.sso.organization import EMAIL, FULL_NAME, GROUP, USER

__all__ = ["organization"]  # fixtures

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]


@pytest.mark.parametrize("name", ["mellon", "shibboleth", "simplesamlphp"])
def test_a_saml_service_provider(organization, tmp_path, name):
    with getattr(service_providers, name)(organization, tmp_path) as url:
        for method in ("PASSKEY", "CODE"):
            assert organization.sign_in(url, method) == f"{USER}|{FULL_NAME}|{EMAIL}|{GROUP}"


def test_mod_auth_openidc(organization, tmp_path):
    with relying_parties.mod_auth_openidc(organization, tmp_path, "openidc") as url:
        for method, amr in (("PASSKEY", "pwd,fido,mfa"), ("CODE", "pwd,otp,mfa")):
            assert organization.sign_in(url, method).split("|") == [USER, FULL_NAME, EMAIL, GROUP, amr]
