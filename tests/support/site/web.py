"""Sites whose pages are behind HAProxy, or have certificates from ACME."""

import json
from pathlib import PurePath

from agent.plans import plans_of
from frontends.site.machine_options import MachineOptions
from tests.support.end_to_end.running import wait_for
from tests.support.site.documents import changed

HOST, APP = "mfa.example.org", "app.mfa.example.org"
BEHIND = MachineOptions(haproxy=True)
TEMPORARY = changed({"web.certificate_file": None, "web.key": None})
ACME = changed({"web.acme": {"directory": "https://ca.example/dir"}}, TEMPORARY)


def behind_haproxy(delivered):
    return {each.name: each for each in plans_of(delivered, BEHIND, PurePath())}


def certificates(site):
    return json.loads(site.command("status", "--json").stdout)["certificates"]


def with_acme(site, ca, more="", web=""):
    site.run("secret", "set", "pebble", "--file", ca.ca_file)
    acme = f'directory = "{ca.directory}"\nca_file = "secret:pebble"\nemail = "it@example.org"\nproxy = "none"\n'
    done = site.apply(f'[web]\naddress = "https://{HOST}"\n{web}[web.acme]\n{acme}[portal]\n{more}')
    assert done.returncode == 0, done.stderr


def until_issued(site, count=1):
    wait_for(lambda: [each["temporary"] for each in certificates(site)] == [False] * count, "certificates", 200)
