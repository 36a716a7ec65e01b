import pytest

from tests.install.machines import Lab
from tests.install.site.company import Company, new_company


@pytest.fixture(scope="module")
def company(lab: Lab) -> Company:
    """Each file of scenarios gets a new installation, so it can run alone."""
    return new_company(lab)
