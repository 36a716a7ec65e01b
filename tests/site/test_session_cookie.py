"""No machine in a DMZ receives the cookie of single sign-on, whichever of the two is configured first."""

import pytest

from tests.support.console.desk import desk, text_of
from tests.support.oidc.flow import BACK
from watchword.errors import FailedPrecondition

__all__ = ["desk"]  # the fixture
EDIT, ADD = "/application/edit", ("application", "add", "wiki", "--oidc", BACK, "--single-sign-on")
EXPOSED = "would receive the cookie"


async def test_a_site_with_single_sign_on_gets_no_dmz(desk):
    org, operator = desk.cluster, desk.operator
    assert await org.command(*ADD) == 0
    await org.machine("inside", "portal", "oidc")
    await org.machine("outside", "app", "radius")
    for call in (
        lambda: org.machine("dmz", "portal"),
        lambda: operator.set_machine("inside", ["portal"]),
        lambda: operator.create_join_code(bytes(32), machines=1, with_node=False, services=["portal", "app"]),
    ):
        with pytest.raises(FailedPrecondition, match=EXPOSED):
            await call()


async def test_a_site_with_a_dmz_gets_no_single_sign_on(desk, capsys):
    org, operator = desk.cluster, desk.operator
    await org.machine("dmz", "portal")
    assert await org.command(*ADD) != 0, "it was added"
    assert f"the machine dmz {EXPOSED}" in " ".join(capsys.readouterr().err.split())
    form = await desk.get(f"{EDIT}?kind=oidc")
    assert EXPOSED in text_of(await desk.send(form, EDIT, name="wiki", peers=BACK, single_sign_on="1")), "it was added"

    await operator.remove_machine("dmz")
    await operator.create_join_code(bytes(32), machines=1, with_node=False, services=["portal"])
    assert await org.command(*ADD) != 0, "it was added"
    assert "join code 00000000" in " ".join(capsys.readouterr().err.split())
    await operator.revoke_join_code("00000000")
    assert await org.command(*ADD) == 0
