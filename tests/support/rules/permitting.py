"""Sets permitted groups in an `Organization`, whose services and applications stay as they are."""

from collections.abc import Mapping, Sequence

import tomli_w

from cluster.state.site.records import NEEDS
from tests.support.rules.organization import Organization


async def permit(
    org: Organization,
    groups: Mapping[str, Sequence[str]],
    options: Mapping[str, dict] | None = None,
    **services: list[str],
) -> None:
    """Store a site file that has nothing but these groups and options. `services` are added or replaced."""
    state = org.node.state
    present = {key.decode(): list(state.read(NEEDS, key).applications) for key in state.keys(NEEDS)}
    tables = {name: {"permitted_groups": list(each)} for name, each in groups.items() if each}
    tables |= {name: own | tables.get(name, {}) for name, own in (options or {}).items()}
    portal = {"portal": tables.pop("portal")} if "portal" in tables else {}
    await org.manage(tomli_w.dumps({"applications": tables, **portal}), **(present | services))
