"""What `watchword status` says about locations. Pure."""

from collections.abc import Sequence
from typing import Any, Final

from tools.cluster.view import ClusterView

COLUMNS: Final = ("LOCATION", "NODES", "IF IT IS LOST")


def rows_of(view: ClusterView) -> list[tuple[str, ...]]:
    return [
        (
            each["name"] + " (preferred)" * (each["name"] == view.preferred_location),
            " ".join(each["nodes"]),
            _consequence(each, view.locations),
        )
        for each in view.locations
    ]


def _consequence(location: dict[str, Any], locations: Sequence[dict[str, Any]]) -> str:
    if location["loss_survived"]:
        return "sign-ins continue"
    if location["loss_survived_when_healthy"]:
        return "sign-ins stop, since other nodes are offline"
    return f"sign-ins stop until `watchword {'failover' if len(locations) > 1 else 'restore'}`"
