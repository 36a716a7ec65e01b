"""The link that `watchword setup` prints takes the first administrator into the console."""

from pathlib import Path

from cluster.state.mail.records import USER_MAILS
from tests.support.rules.organization import organization
from tools.install import setup
from tools.install.draft import Draft
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import self_service_pb2 as self_service


async def test_the_administrators_link_leads_into_the_console(tmp_path: Path) -> None:
    async with organization(tmp_path) as org:
        await org.add("anna", token=False, mail="anna@example.org")
        await org.operator.send_enrolment("anna")
        draft = Draft(tables={"web": {"address": "https://mfa.example.org"}}, administrator="anna")
        await setup._enroll(org.operator, draft)  # an interrupted run
        url = await setup._enroll(org.operator, draft)

        link = self_service.Link(secret=url.partition("?t=")[2], browser=bytes(16))
        session = (await org.role("portal").open_session(link=link)).session
        assert session, "the link does not work"
        assert not org.node.state.read(USER_MAILS, b"anna"), "an email would replace the link"
        browser, _ = await org.add_passkey(session)
        signed_in = await org.role("console").sign_in_staff(passkey=await org.signed(browser, "console"))
        assert signed_in.role == administration.ROLE_OPERATOR
