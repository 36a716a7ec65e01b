"""The IDs and client names of two nodes."""

from tests.support.state.fixtures import CLUSTER_ID

FIRST, SECOND = "0a" * 16, "0b" * 16


def node(member_id: str) -> str:
    return f"watchword://{CLUSTER_ID}/node/{member_id}"
