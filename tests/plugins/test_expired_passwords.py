"""At Windows logon, an expired password keeps an exemption only for a user who has never enrolled."""

from frontends.plugins.options import PluginPrompts
from tests.support.sign_in.attempts import Attempt
from tests.support.sign_in.company import company
from tests.support.sign_in.paths import provider_of
from watchword.methods import CODE


async def test_an_expired_password_is_not_exempt_after_the_users_method_is_lost(tmp_path):
    async def log_on(person):
        return await provider_of("windows", Attempt(firm, person, CODE, person.user)).send(person.account.password)

    async with company(tmp_path) as firm:
        lost, new = await firm.hire(CODE), await firm.hire("")
        await firm.org.apply('[[rules]]\nname = "office"\napplications = ["windows"]\naction = "skip"')
        await firm.org.operator.report_lost(lost.user)
        assert await log_on(lost) is True
        lost.account.is_expired = new.account.is_expired = True
        assert PluginPrompts().no_factor in str(await log_on(lost)), "it was let in"
        assert await log_on(new) is True
