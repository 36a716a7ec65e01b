"""Shortens the time that this process and its children wait for a name server before they ask the next one.

The units and the image get this through their programs. A fixed RES_OPTIONS would override the operator's resolv.conf.
"""

import os
from contextlib import suppress
from pathlib import Path
from typing import Final

RESOLV_CONF: Final = Path("/etc/resolv.conf")


def resolver_options(resolv_conf: str, inherited: str) -> str:
    """The value for RES_OPTIONS. It is pure.

    With a sole name server, there is no other one to ask. Five attempts of a second take as long as one by default,
    so a late answer still counts, and no lookup takes longer than with the operator's own `attempts`.
    """
    lines = [each.split() for each in resolv_conf.splitlines()]
    words = [*inherited.split(), *(word for each in lines if each[:1] == ["options"] for word in each)]
    given = {each.partition(":")[0] for each in words}
    if "timeout" in given or sum(each[:1] == ["nameserver"] for each in lines) < 2:
        return inherited
    return f"{inherited} timeout:1 attempts:5".strip()


def shorten_resolver_timeout() -> None:
    """Set RES_OPTIONS for this process and its children. Call this before the first lookup."""
    with suppress(OSError):
        if options := resolver_options(RESOLV_CONF.read_text(errors="replace"), os.environ.get("RES_OPTIONS", "")):
            os.environ["RES_OPTIONS"] = options
