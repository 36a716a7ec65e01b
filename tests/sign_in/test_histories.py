"""Random histories of accounts, users and sign-ins keep the promises in `history`. So do those that once broke them."""

import asyncio
from contextlib import asynccontextmanager
from itertools import product
from random import Random
from unittest.mock import patch

import pytest

from cluster.state.core.commands import VERSION
from tests.sign_in.history import REVOCATIONS, History
from tests.sign_in.session_history import applications_with_sessions
from tests.support.long import long_except
from tests.support.rules.organization import UNMIGRATED_VERSION
from tests.support.sign_in.company import PIN_REQUIRED, company
from tests.support.sign_in.servers import APPLICATIONS
from watchword.methods import CODE, PASSKEY

ALEX = "alex@example.org"
CLUSTERS = ("new", "upgraded")


@asynccontextmanager
async def history(folder, cluster):
    is_upgraded = cluster == "upgraded"
    with patch.dict(APPLICATIONS, applications_with_sessions()):
        async with company(folder, PIN_REQUIRED, UNMIGRATED_VERSION if is_upgraded else VERSION) as firm:
            if is_upgraded:
                await firm.raise_version()
            await (made := History(firm)).start()
            yield made


@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    ("cluster", "seed", "steps"), long_except([("new", 1, 80), *product(CLUSTERS, range(5), [300])], ("new", 1, 80))
)
async def test_a_random_history(tmp_path, cluster, seed, steps):
    random = Random(f"{cluster} {seed}")
    async with history(tmp_path, cluster) as it:
        await it.do(it.create_account, "alex")
        await it.do(it.synchronize)
        await it.do(it.enroll, ALEX, random.choice([CODE, PASSKEY]), True)
        for _ in range(steps):
            await it.step(random)
        assert it.seen.keys() == {"refused", "password", "no password"}
        assert it.sessions.seen["admitted"]


@pytest.mark.parametrize("cluster", long_except(CLUSTERS, "upgraded"))
async def test_a_leaver_who_was_never_synchronized_stays_out(tmp_path, cluster):
    async with history(tmp_path, cluster) as it:
        account = await it.do(it.create_account, "alex")
        await it.do(it.import_user, ALEX)
        passkey, token = [await it.do(it.enroll, ALEX, each, True) for each in (PASSKEY, CODE)]
        await it.do(it.set_account_enabled, account, False)
        await it.do(it.synchronize)
        assert not await it.do(it.sign_in, token, "saml-pin")
        assert not await it.do(it.sign_in, passkey, "oidc-passkey-first")


@pytest.mark.parametrize("cluster", long_except(CLUSTERS, "upgraded"))
async def test_a_contractors_passkey_is_not_that_of_a_new_employee_with_the_same_name(tmp_path, cluster):
    async with history(tmp_path, cluster) as it:
        await it.do(it.import_user, ALEX)
        contractors = await it.do(it.enroll, ALEX, PASSKEY, False)
        await it.do(it.create_account, "alex")
        await it.do(it.synchronize)
        assert not await it.do(it.sign_in, contractors, "saml-passwordless")


@pytest.mark.parametrize("cluster", long_except(CLUSTERS))
async def test_an_adopted_user_gives_the_password_once(tmp_path, cluster):
    async with history(tmp_path, cluster) as it:
        await it.do(it.create_account, "alex")
        await it.do(it.import_user, ALEX)
        passkey = await it.do(it.enroll, ALEX, PASSKEY, True)
        await it.do(it.synchronize)
        for path in ("saml-passwordless", "oidc-passwordless", "portal"):
            await it.do(it.sign_in, passkey, path)
        assert it.seen == {"password": 1, "no password": 2}


@pytest.mark.parametrize("method", long_except([CODE, PASSKEY], CODE))
async def test_each_end_of_a_session(tmp_path, method):
    async def rename():
        await it.do(it.rename_account, account, "kim")
        await it.synchronize()

    async def wait_a_night():
        for _ in range(31):
            await it.do(asyncio.sleep, 0)

    async with history(tmp_path, "new") as it:
        account, sessions = await it.do(it.create_account, "alex"), it.sessions
        await it.do(it.synchronize)
        device, spare = [await it.do(it.enroll, ALEX, each, True) for each in (method, CODE)]
        for end, *arguments in (
            *((it.revoke, ALEX, each) for each in REVOCATIONS),
            (it.reset_pin, ALEX),
            (it.delete_device, spare),
            (it.reset_password, account),
            (it.restore_cluster, False),
            (it.restore_cluster, True),
            (sessions.end_by_helpdesk, ALEX),
            (wait_a_night,),
            (rename,),
        ):
            assert await it.do(it.sign_in, device, "saml"), end
            assert await it.do(sessions.use, sessions.browsers[-1], "oidc-session")
            await it.do(end, *arguments)
            assert not await it.do(sessions.use, sessions.browsers[-1], "oidc-session"), end


async def test_a_group_is_renamed_replaced_and_bound_anew(tmp_path):
    async with history(tmp_path, "new") as it:
        groups, (alex, kim) = it.groups, [await it.do(it.create_account, each) for each in ("alex", "kim")]
        first = groups.bound["Kiosks"]
        await it.do(groups.toggle_member, first, alex)
        await it.do(it.synchronize)
        await it.do(groups.rename_group, first, "Other")
        await it.do(groups.toggle_member, await it.do(groups.create_group, "Kiosks"), kim)
        await it.do(groups.join_local_group, "kim@example.org", "Kiosks")
        await it.do(it.synchronize)
        await it.do(groups.delete_group, first)
        for _ in range(2):
            await it.do(it.synchronize)
        await it.do(groups.rebind, "Kiosks")
        await it.do(it.synchronize)
        assert groups.seen == {"member": 3, "last member": 1, "former member": 1}


async def test_a_token_and_a_pin_from_staff_earn_no_passkey(tmp_path):
    async with history(tmp_path, "new") as it:
        await it.do(it.create_account, "alex")
        await it.do(it.synchronize)
        assert not await it.do(it.add_passkey, await it.do(it.enroll, ALEX, CODE, False))
        assert await it.do(it.add_passkey, await it.do(it.enroll, ALEX, CODE, True))
