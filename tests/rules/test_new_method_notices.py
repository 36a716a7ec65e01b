"""An enrolled user gets one email for each new way into the account, whoever has added it."""

import pytest

from cluster.state.mail import outbox
from cluster.state.mail.records import MAILS
from tests.support.rules.organization import PHONE
from watchword.v1.administration_pb2 import TOKEN_TYPE_TOTP
from watchword.v1.people_pb2 import Person, PersonChange
from watchword.v1.settings_pb2 import Settings

ADDRESS = "anna@example.org"


async def assign(org):
    await org.operator.add_token("", TOKEN_TYPE_TOTP, secret=b"s" * 20, serial="SPARE1")
    await org.role("helpdesk").assign_token("SPARE1", "anna")


async def enable_again(org):
    (token,) = await org.operator.list_tokens("anna")
    await org.operator.disable_token(token.token_id)
    await org.role("helpdesk").enable_token(token.token_id)


def change(org, **values):
    return org.operator.put_people([PersonChange(user_id="anna", person=Person(**values))])


ADDITIONS = [
    ("device", assign),
    ("device", enable_again),
    ("device", lambda org: org.operator.add_token("anna", TOKEN_TYPE_TOTP)),
    ("device", lambda org: org.operator.add_token("anna", TOKEN_TYPE_TOTP, secret=b"s" * 20, serial="NEW1")),
    ("recovery_codes", lambda org: org.operator.issue_recovery_codes("anna")),
    ("bypass", lambda org: org.role("helpdesk").issue_bypass("anna", "ticket")),
    ("phone", lambda org: change(org, phone=PHONE)),
]


def sent(org):
    mails = (org.node.state.read(MAILS, key) for key in org.node.state.keys(MAILS))
    return sorted((each.to, *each.changed) for each in mails)


@pytest.fixture
async def anna(org):
    await org.role("mailer").acquire_lease("mail", 3600)
    await org.add("anna", mail=ADDRESS)
    assert sent(org) == [], "the first method is no news"


@pytest.mark.usefixtures("anna")
@pytest.mark.parametrize(("changed", "add"), [*ADDITIONS, ("phone", lambda org: change(org, phone=PHONE, notify=True))])
async def test_the_user_is_told_once(org, changed, add):
    await add(org)
    assert sent(org) == [(ADDRESS, changed)], "the user is not told once"


@pytest.mark.usefixtures("anna")
async def test_changing_the_address_as_well_hides_nothing(org):
    await change(org, phone=PHONE, mail="caller@example.org")
    assert sent(org) == [(ADDRESS, "phone"), ("caller@example.org", "phone")]


@pytest.mark.parametrize("obstacle", ["setting", "no email", "full queue"])
@pytest.mark.parametrize("add", [add for _, add in ADDITIONS])
async def test_the_change_succeeds_without_its_notice(org, monkeypatch, add, obstacle):
    await org.add("anna", mail=ADDRESS)
    await org.operator.set_settings(Settings(self_notices=obstacle != "setting"))
    if obstacle != "no email":
        await org.role("mailer").acquire_lease("mail", 3600)
    if obstacle == "full queue":
        monkeypatch.setattr(outbox, "MAILS_MAX", 0)
    await add(org)
    assert sent(org) == []
    assert ("mail_failed" in [each.kind for each in org.node.recorded]) == (obstacle == "full queue")


@pytest.mark.usefixtures("anna")
@pytest.mark.parametrize("options", [(), ("--yes",)])
async def test_imports_and_restores_send_nothing(org, tmp_path, options):
    (tmp_path / "users.csv").write_text(f"user,phone\nanna,{PHONE}\n")
    (tmp_path / "tokens.csv").write_text(f"user,serial,secret,type\nanna,S1,{'MFRGGZDF' * 4},totp\n")
    assert await org.command("user", "import", str(tmp_path / "users.csv"), *options) == 0
    assert await org.command("token", "import", str(tmp_path / "tokens.csv"), "--yes") == 0
    assert sent(org) == []
    await org.operator.set_settings(Settings(deleted_users_days=30))
    await org.operator.delete_user("anna")
    await org.operator.restore_user("anna")
    user = (await org.operator.get_user("anna")).user
    assert (user.person.phone, user.token_count, sent(org)) == (PHONE, 2, [])
