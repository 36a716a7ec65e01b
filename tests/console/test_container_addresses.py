"""The console of a site in containers doesn't offer their own addresses to gateways."""

import pytest

from tests.console.trail import trail
from tests.support.console.desk import desk, text_of
from watchword.internal_client import InternalClient
from watchword.v1.site_pb2 import Machine, MachineReport, ProgramReport

__all__ = ["desk", "trail"]
pytestmark = pytest.mark.usefixtures("trail")

SERVER = "mfa-0.mfa:1812"


@pytest.mark.parametrize("in_container", [False, True])
async def test_an_application_names_the_published_port_instead_of_a_pod(desk, monkeypatch, in_container):
    get_status = InternalClient.get_status
    list_machines = InternalClient.list_machines

    async def get_status_of_pod(client):
        status = await get_status(client)
        status.node.address = "mfa-0.mfa:7400"
        status.node.in_container = in_container
        return status

    async def list_machines_with_pod(client):
        found = await list_machines(client)
        report = MachineReport(programs=[ProgramReport(name="radius", services=["radius"], addresses=[SERVER])])
        found.machines.append(Machine(name="mfa-0", services=["radius"], report=report))
        return found

    monkeypatch.setattr(InternalClient, "get_status", get_status_of_pod)
    monkeypatch.setattr(InternalClient, "list_machines", list_machines_with_pod)
    page = text_of(await desk.get("/application?name=campus"))
    assert (SERVER in page) != in_container
    assert ("your platform publishes UDP port 1812" in page) == in_container
    assert ("the Service mfa-sign-in" in page) == in_container
    assert ("the containers’ own addresses" in text_of(await desk.get("/servers"))) == in_container
