"""Where browsers send the console's cookie."""

from itertools import permutations
from pathlib import PurePath

import pytest

from frontends.site import services
from frontends.site.machine_options import MachineOptions
from frontends.web.forms import FormSealer
from tests.console.visits import signed_in
from tests.support.web.in_process import web


@pytest.mark.parametrize(
    ("option", "expected"), [("", ("__Secure-console", "/console")), ("own_host_name = true", ("__Host-console", "/"))]
)
def test_no_other_service_receives_the_consoles_cookie(tmp_path, cluster, option, expected):
    visitor = signed_in(web(tmp_path, f"[console]\n{option}\n", cluster))
    assert [(each.name, each.path) for each in visitor.cookies.jar] == [expected]
    visitor.post("/console/sign-out")
    assert not visitor.cookies


def test_staff_stay_signed_in_when_the_only_web_program_gets_another_service():
    def sealer(applications):
        tables = services.validate_site_file(
            f'[web]\naddress = "https://mfa.example.org"\n[console]\n{applications}'.encode()
        )
        (program,) = services.programs_of(tables, services.PAGES, MachineOptions(), PurePath())
        forms, own = FormSealer([program.options["state_keys"].name.encode()]), program.options["console"]
        return FormSealer([own["cookie_keys"].name.encode()]) if "cookie_keys" in own else forms

    oidc = '[applications.wiki]\nkind = "oidc"\nredirect_uris = ["https://wiki.example.org"]\n'
    saml = '[applications.vpn]\nkind = "saml"\nfirst_factor = "directory"\nentity_ids = ["a"]\nacs_urls = ["https://a"]'
    for before, after in permutations(map(sealer, ("", oidc, oidc + saml)), 2):
        assert after.open("console", before.seal("console", "visit", 60), str) == "visit"
