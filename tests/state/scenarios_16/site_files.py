"""Logs at command version 15 that notice the checks of version 16 for site files."""

import msgspec

from cluster.state.site.commands import ChangeApplication
from cluster.state.site.records import Application
from frontends.site import editable, services

GATEWAY = b'[applications.vpn]\nkind = "radius"\naddresses = ["192.0.2.1"]\nsecret = "secret:vpn"\n'


def a_gateway_without_a_password_check_is_changed(site):
    tables = services.validate_site_file(GATEWAY)
    needs = services.needs_of(tables)
    for name in needs["uses"]:
        site.set_secret(name, b"the value of a secret")
    site.activate(GATEWAY, msgspec.json.encode({**needs, "applications": editable.index_of(GATEWAY, tables)}))
    change = ChangeApplication(1, "vpn", Application("radius", ("192.0.2.2",)))
    site.ok(change, generated=msgspec.msgpack.encode({}))


SCENARIOS = (a_gateway_without_a_password_check_is_changed,)
