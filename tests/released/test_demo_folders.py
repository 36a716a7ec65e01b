"""The demo still starts in the folders that releases made, and leaves their users as they are."""

from contextlib import closing

import pytest

from tests.released.releases import COMMAND_VERSIONS, StoredCluster
from tests.support.end_to_end.running import Cluster


@pytest.mark.long
@pytest.mark.timeout(400)
@pytest.mark.parametrize("version", [release for release, known in COMMAND_VERSIONS.items() if known >= 7])
def test_the_demo_starts_in_a_stored_folder(stored: StoredCluster, version: str) -> None:
    with closing(
        Cluster.start(stored.directory / "cluster", "--web", "--phones", environment=stored.environment)
    ) as demo:
        assert "has ended" not in demo.up.output
        site = stored.run("site", "show")[1]
        assert ("[directory]" in site, "[backups]" in site) == (True, True)
        assert ("items" in site) is ("items" in stored.stored("site")["file"])
        assert "[alerts]" in site
