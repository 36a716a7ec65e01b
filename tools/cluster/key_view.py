"""Formats the state of a key rotation as JSON. Pure."""

from typing import Any

from watchword.v1.keys_pb2 import KeyStatus


def key_document(keys: KeyStatus) -> dict[str, Any]:
    """What `watchword key list --json` prints."""
    return {
        "number": keys.number,
        "kek_id": keys.kek_id,
        "previous_kek_id": keys.previous_kek_id or None,
        "retired_kek_id": keys.retired_kek_id or None,
        "rotated_by": keys.rotated_by or None,
        "rotated_ms": keys.rotated_ms or None,
        "done": keys.done,
        "nodes": [
            {
                "id": node.id,
                "member_id": node.member_id,
                "data_key_number": node.data_key_number,
                "kek_ids": list(node.kek_ids),
                "done": node.done,
            }
            for node in keys.nodes
        ],
    }
