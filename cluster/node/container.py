"""Tells whether this node runs in Watchword's container image, where other advice applies."""

import os


def is_in_container() -> bool:
    return bool(os.environ.get("WATCHWORD_PEERS"))
