"""The fixture `org`: a new `Organization` for each test."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.support.rules.organization import Organization, organization


@pytest.fixture
async def org(tmp_path: Path) -> AsyncIterator[Organization]:
    async with organization(tmp_path) as made:
        yield made
