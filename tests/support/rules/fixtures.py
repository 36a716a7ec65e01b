"""The fixture `org`: a new `Organization` for each test."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.support.rules.organization import Organization, organization


@pytest.fixture
async def org(tmp_path: Path, request: pytest.FixtureRequest) -> AsyncIterator[Organization]:
    """An indirect parameter makes its node."""
    node = request.param() if hasattr(request, "param") else None
    async with organization(tmp_path, node) as made:
        yield made
