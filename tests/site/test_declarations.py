"""The declarations of services name code that exists, and a new service waits for its command version."""

from pkgutil import resolve_name

from agent import probes
from cluster.state.members.commands import RaiseVersion, ReportMember
from cluster.state.site.commands import AddMachine
from cluster.state.site.declarations import (
    BY_COMMAND,
    KINDS,
    OWN_PROGRAMS,
    ROUTES,
    SERVICES,
    WITH_SIGN_IN_PAGE,
    Service,
)
from cluster.state.site.records import MACHINES
from frontends.console import applications as console
from frontends.portal.enrollment import RETURNS
from frontends.site import schema
from frontends.site.services import state_of
from tests.support.state.fixtures import new_state
from tests.support.state.site import NODE, Site


def test_each_declaration_names_code_and_options_that_exist():
    for command, service in BY_COMMAND.items():
        assert callable(getattr(probes, service.probe))
        assert set(service.supplied) <= set(schema.options_of(service).__struct_fields__)
        assert command == "offsite" or callable(resolve_name(f"{service.package}.configuration:load_configuration"))


def test_each_kind_of_application_has_its_options_and_its_wording():
    assert schema.APPLICATIONS.keys() == console.KINDS.keys() == KINDS.keys()
    assert console.WRONG_PEERS.keys() == {name for name, each in KINDS.items() if each.page}
    assert RETURNS.keys() == WITH_SIGN_IN_PAGE
    for name, kind in KINDS.items():
        options = schema.APPLICATIONS[name].__struct_fields__
        assert (kind.service, kind.peers) == (OWN_PROGRAMS, "") or (kind.service in SERVICES and kind.peers in options)
        assert (kind.secret, kind.first_factor) == ("secret" in options, "first_factor" in options), name


def test_no_sign_in_page_is_sealed_with_the_key_of_a_service_that_signs_nothing():
    for service in WITH_SIGN_IN_PAGE:
        assert state_of({service, *ROUTES.keys() - WITH_SIGN_IN_PAGE}) == state_of({service})


def test_a_new_service_reaches_unrestricted_machines_when_the_version_rises(monkeypatch):
    monkeypatch.setitem(SERVICES, "new", Service((), since=8))
    site = Site(new_state(command_version=7))
    site.add_machine("all")
    site.add_machine("dmz", "radius")
    assert site.run(AddMachine("early", ("new",))).field == "services"
    assert "new" not in site.state.read(MACHINES, b"all").services
    site.run(ReportMember(8, "0.4.0"), client=NODE)
    site.run(RaiseVersion(8), client=NODE)
    assert "new" in site.state.read(MACHINES, b"all").services
    assert site.state.read(MACHINES, b"dmz").services == ("radius",)
