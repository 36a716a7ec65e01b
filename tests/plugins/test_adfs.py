"""The whole way of a sign-in with AD FS, for each way in which Watchword can be the second factor."""

from pathlib import Path

import pytest
from joserfc.jwk import OctKey

from tests.plugins.federation import AdFs, Application, Entra, Person, Plugin
from tests.support.oidc.flow import key_file
from tests.support.web.entra import CLIENT, ISSUER, REDIRECT, TENANT, StandIn
from tests.support.web.in_process import FakeCluster, Web, web

SECRET = "0123456789abcdef" * 2
TABLES = f"""
[plugins]
domains = {{ corp = "corp.example" }}
[[plugins.clients]]
name = "adfs"
secret = "file:adfs"
networks = ["127.0.0.1"]
password_checked = true
[entra]
tenant_id = "{TENANT}"
client_id = "{CLIENT}"
signing_keys = ["file:entra.pem"]
[entra.stand_in]
issuer = "{ISSUER}"
redirect_uri = "{REDIRECT}"
keys_file = "keys.json"
"""
ACCEPT, ENFORCE, REJECT = (f"{each}ByFederatedIdp" for each in ("acceptIfMfaDone", "enforceMfa", "rejectMfa"))
PASSWORD, PLUGIN, PAGE = "AD FS: password", "AD FS: code", "Watchword: code"
CODES = ["755224", "287082"]


def started(directory: Path, microsoft: StandIn) -> Web:
    for name, contents in (("adfs", SECRET.encode()), ("entra.pem", key_file())):
        (directory / name).write_bytes(contents)
        (directory / name).chmod(0o600)
    (directory / "keys.json").write_text(microsoft.key_set())
    return web(directory, TABLES, FakeCluster(codes=set(CODES)))


@pytest.mark.parametrize(
    ("behaviour", "has_plugin", "always", "steps"),
    [
        # Microsoft asks by itself: nothing is installed at AD FS.
        (ACCEPT, False, False, [PASSWORD, PAGE]),
        (REJECT, False, False, [PASSWORD, PAGE]),
        # The plug-in inside AD FS.
        (ACCEPT, True, True, [PASSWORD, PLUGIN]),
        (ENFORCE, True, True, [PASSWORD, PLUGIN]),
        (ENFORCE, True, False, [PASSWORD, PASSWORD, PLUGIN]),
        # A mistake that costs people a second code.
        (REJECT, True, True, [PASSWORD, PLUGIN, PAGE]),
    ],
)
def test_the_whole_way(tmp_path: Path, behaviour: str, has_plugin: bool, always: bool, steps: list[str]) -> None:
    microsoft = StandIn()
    pages = started(tmp_path, microsoft)
    adfs = AdFs(OctKey.generate_key(256), Plugin(pages, f"/v/{SECRET}") if has_plugin else None, always)
    entra = Entra(OctKey.generate_key(256), adfs, pages, microsoft, behaviour)
    anna = Person("anna@corp.example", "right", list(CODES))
    claims = Application(entra).sign_in(anna)
    assert (claims["upn"], claims["amr"]) == ("anna@corp.example", ["pwd", "mfa"])
    assert anna.steps == ["application", "Entra: name", *steps, "application"]
    assert {each["user"] for each in pages.cluster.asked} == {"anna@corp.example"}
    assert not any(pages.cluster.apart), "AD FS has checked the password"
