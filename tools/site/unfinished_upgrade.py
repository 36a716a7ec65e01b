"""Finds out whether the previous release may still run, and keeps files from it that it can't read."""

from cluster.state.site import upgrades
from watchword.errors import FailedPrecondition
from watchword.internal_client import InternalClient
from watchword.stored_texts import check_toml_1_0
from watchword.text_files import UnusableFile


async def explain_unfinished_upgrade(client: InternalClient) -> str | None:
    """What shows that an earlier release may still run. None after a complete upgrade."""
    releases = {each.name: each.report.release for each in (await client.list_machines()).machines}
    version = (await client.get_status()).command_version
    oldest = upgrades.oldest_among(releases, version)
    if oldest is None:
        return None
    if old := upgrades.list_outdated_machines(releases, oldest):
        return f"an earlier release runs on {', '.join(old)}"
    return f"the cluster has command version {version}"


async def check_read_by_all(client: InternalClient, file: bytes) -> None:
    """Raises FailedPrecondition if a machine may be unable to read this valid site file or rule file.

    Nodes check that too, but one of the previous release may get the call, and take the file for an empty one.
    """
    try:
        check_toml_1_0(file)
    except UnusableFile as error:
        if await explain_unfinished_upgrade(client) is not None:
            raise FailedPrecondition(str(error), reason="CLUSTER_VERSION", advice=error.advice) from None
