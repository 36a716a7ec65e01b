"""A site with two programs that own their users."""

import pytest

from cluster.state.settings.declarations import DECLARATIONS
from cluster.state.settings.records import Settings
from tests.support.owned import shop_of, table_of
from tests.support.rules.organization import organization
from tests.support.services.direct_node import CLIENT_ROLES
from tests.support.services.site import RecordingNode


@pytest.fixture
async def org(tmp_path):
    settings = Settings(**{name: each.initial for name, each in DECLARATIONS.items()})
    async with organization(tmp_path, RecordingNode(roles=CLIENT_ROLES, settings=settings)) as made:
        await made.manage(table_of("shop") + table_of("blog"))
        yield made


@pytest.fixture
async def shop(org):
    return await shop_of(org)


@pytest.fixture
async def blog(org):
    return await shop_of(org, "blog")
