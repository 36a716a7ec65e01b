"""What the console says about disconnects, and how an operator approves them without a directory."""

from cluster.state.browsers.records import WebSessions
from cluster.state.disconnects.departures import PAUSE_MS
from tests.support.console.desk import SITE, desk, text_of
from tests.support.saml.documents import ACS, ENTITY
from tools.site import changes
from watchword.v1.disconnects_pb2 import DISCONNECT_RESULT_NOTHING_OPEN, FinishedDisconnect
from watchword.v1.settings_pb2 import Settings

__all__ = ["desk"]  # the fixture
WITH_DISCONNECTS = SITE.replace('on_unavailable = "accept"', 'disconnect_servers = ["198.51.100.1:3799"]')


async def test_applications_without_disconnects_are_folded_away_unless_they_were_used(desk):
    org = desk.cluster
    assert await org.command("application", "add", "wiki", "--saml", ENTITY, "--acs-url", ACS) == 0
    assert "Not set up, so" in text_of(await desk.get("/application?name=campus"))
    assert "Disconnects Not supported." in text_of(await desk.get("/application?name=wiki"))
    assert "also ends open sessions" in text_of(await desk.get("/person/disable?user=anna"))
    assert (await org.frontend.verify("anna", org.code("anna"), application="campus")).accepted
    await org.operator.disable_user("anna")
    shown, folded = text_of(await desk.get("/person?user=anna")).split("Applications without a recent sign-in")
    assert ("campus Not set up. End the sessions" in shown, "wiki" in shown) == (True, False)
    assert folded.startswith(" Not supported wiki")


async def test_an_operator_approves_disconnects_and_sees_what_the_gateway_has_said(desk):
    org = desk.cluster
    await org.operator.set_settings(Settings(disconnects_max=1))
    await changes.activate(org.operator, WITH_DISCONNECTS, 1)
    assert "Disconnects Set up." in text_of(await desk.get("/application?name=campus"))
    radius = await org.service("radius")
    for name in ("anna", "olga"):
        await radius.record_signed_in(name, "campus", name.encode(), b"")
    await changes.activate(org.operator, WITH_DISCONNECTS + 'permitted_groups = ["local:typo"]', 2)
    for _ in range(2):
        org.node.now_ms += PAUSE_MS
        assert not (await radius.take_disconnects(["campus"], ())).disconnects
    page = await desk.get("/applications")
    assert "lost access to campus: 2." in text_of(page)
    assert "being disconnected" in text_of(await desk.send(page, "/directory", disconnects="1"))
    for each in (await radius.take_disconnects(["campus"], ())).disconnects:
        answer = FinishedDisconnect(disconnect_id=each.disconnect_id, result=DISCONNECT_RESULT_NOTHING_OPEN)
        await radius.take_disconnects([], [answer])
    assert "campus Not found by the gateway. Check" in text_of(await desk.get("/person?user=anna"))


async def test_the_users_page_says_why_the_user_gets_no_session(desk, monkeypatch):
    assert "gets no session" not in text_of(await desk.get("/person?user=anna"))
    monkeypatch.setattr(
        "cluster.services.staff.user_view.sessions_of", lambda *_: WebSessions(lacks_password_time=True)
    )
    assert "gets no session" in text_of(await desk.get("/person?user=anna"))
