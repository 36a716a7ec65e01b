"""The demo still starts in the folders that releases made, and leaves their users as they are."""

from contextlib import closing

import pytest

from tests.released.releases import StoredCluster
from tests.support.end_to_end.running import Cluster


@pytest.mark.long
@pytest.mark.timeout(400)
@pytest.mark.parametrize("version", ["0.3.0", "0.4.0"])
def test_the_demo_starts_in_a_stored_folder(stored: StoredCluster, version: str) -> None:
    with closing(
        Cluster.start(stored.directory / "cluster", "--web", "--phones", environment=stored.environment)
    ) as demo:
        assert "has ended" not in demo.up.output
        site = stored.run("site", "show")[1]
        assert ("[directory]" in site, "[backups]" in site, "items" in site) == (True, True, False)
        assert ("[alerts]" in site) is (version != "0.3.0")
