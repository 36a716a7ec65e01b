"""The tests of one file share a site, which is healed after each."""

import pytest

from tests.dependencies.lab import Lab
from tests.support.faults.network import programs


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    programs()
    with Lab(tmp_path_factory.mktemp("dependencies")) as lab:
        lab.build()
        lab.until_healed()
        yield lab


@pytest.fixture
def lab(built):
    yield built
    built.network.heal()
    for each in built.machines:
        each.set_faults()
    built.until_healed()
