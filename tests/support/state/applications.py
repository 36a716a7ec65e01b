"""A state whose applications are changed from the console."""

import msgspec

from cluster.services.site.file_facts import facts_of
from cluster.state.core.parts import content_of
from cluster.state.core.records import Role
from cluster.state.core.results import Code
from cluster.state.core.store import SINGLE
from cluster.state.invariants import find_violations
from cluster.state.site import applications, revisions
from cluster.state.site.commands import ChangeApplication, ChangeDetailedApplication
from cluster.state.site.records import APPLICATION_GROUPS, NEEDS, SECRETS, Application, saml_key_of
from frontends.site import editable, services
from tests.support.state.accounts import Accounts, person
from tests.support.state.fixtures import reloaded
from tests.support.state.site import Site

FILE = b"""[web]
address = "https://mfa.example.org"

[directory]
servers = ["ldaps://dc1.corp.example"]
base = "DC=corp"
bind_name = "watchword"
password = "secret:directory"

# The gateway in Berlin
[applications.berlin]
kind = "radius"
addresses = [
  "192.0.2.1",  # the old one
]
secret = "secret:berlin"

# It stays open when we are down.
[applications.campus]
kind = "radius"
addresses = ["198.51.100.0/24"]
secret = "secret:campus"
on_unavailable = "accept"
application = "WLAN"

[applications.paris]
kind = "radius"
addresses = ["192.0.2.2"]
secret = "secret:paris"
"""
VPN = Application("radius", ("203.0.113.1",))
WIKI = Application("oidc", ("https://wiki.example.org/back",))
INVALID = "agents would refuse the site"
PNG = b"\x89PNG\r\n\x1a\n"
TENANT = "72f988bf-0000-4000-8000-2d7cd011db47"


class Desk(Accounts, Site):
    """Olga is an operator with a passkey, and Hans is at the helpdesk."""

    def __init__(self, file=FILE):
        super().__init__(self_code_alone=1, console_code_alone=1)
        self.passkeys = {
            name: self._staff(name, role) for name, role in (("olga", Role.OPERATOR), ("hans", Role.HELPDESK))
        }
        tables = services.validate_site_file(file)
        needs = services.needs_of(tables)
        for name in (*needs["uses"], "directory", "spare"):
            self.set_secret(name, f"the value of {name}".encode())
        index = editable.index_of(file, tables)
        assert Site.activate(self, file, msgspec.json.encode({**needs, "applications": index})).code is Code.OK

    def _staff(self, name, role):
        self.user(name, role)
        session = self.by_code(name)
        self.set_pin(name)
        self.confirm_by_pin(session := self.by_code(name) or session, name)
        return self.add_passkey(session).token_id

    def sign_in(self, name="olga"):
        assert self.in_console(self.passkeys[name])
        return self

    def change(self, name, application, *, by=person("olga"), new_secret=False, replaces=None, details=None):  # noqa: B008
        """Returns "ok", or why the change was refused."""
        replaces = revisions.head_of(self.state).revision if replaces is None else replaces
        values = {each: self.draw(16) for each in (name, saml_key_of(name), *applications.index_of(self.state).uses)}
        command = ChangeApplication(replaces, name, application, new_secret)
        if details is not None:
            command = ChangeDetailedApplication(replaces, name, application, new_secret, details)
        result = self.run(command, client=by, generated=msgspec.msgpack.encode(values))
        return "ok" if result.code is Code.OK else result.field or result.code.name

    @property
    def file(self):
        return self.files()[revisions.head_of(self.state).revision]

    def secret(self, name):
        found = self.state.read(SECRETS, name.encode())
        return found and content_of(self.state, found.parts)

    def check(self):
        """The cluster has the same needs and index as if an operator had applied the present file."""
        tables = services.validate_site_file(self.file)
        needs = services.needs_of(tables)
        stored = {key.decode(): self.state.read(NEEDS, key) for key in self.state.keys(NEEDS)}
        assert {name: list(each.secrets) for name, each in stored.items()} == needs["secrets"]
        assert {name: list(each.roles) for name, each in stored.items()} == needs["roles"]
        for name, uses in needs["uses"].items():
            assert set(uses) <= set(self.state.read(SECRETS, name.encode()).uses)
        places = {
            name: (each.application, each.start, each.end)
            for name, each in applications.index_of(self.state).editable.items()
        }
        index, extension = editable.index_of(self.file, tables), applications.index_of(self.state).extended
        assert (extension.details, extension.organization) == (index.extended.details, index.extended.organization)
        assert applications.index_of(self.state).offers == index.offers
        assert (self.state.read(APPLICATION_GROUPS, SINGLE) or ()) == facts_of(b"", self.file).groups
        fresh = index.editable
        assert places == {name: (each.application, each.start, each.end) for name, each in fresh.items()}
        assert list(find_violations(reloaded(self.state))) == []
