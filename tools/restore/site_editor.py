"""Edits the restored site file for the revocations that a recovery repeats. It is pure."""

from typing import Any

from cluster.state.core.results import Code, Refused
from frontends.site import services, texts
from frontends.site.reading import SiteError
from tools.site.changes import needs_for


def edit_site_file(file: bytes, path: tuple[str, ...], value: Any) -> tuple[bytes, bytes]:
    """The `SiteEditor` of `cluster.node.restore.revocations.of_site_file`."""
    try:
        text = texts.with_value(file.decode(errors="replace"), path, value)
        return text.encode(), needs_for(text, services.validate_site_file(text.encode()))
    except SiteError:
        raise Refused(Code.INVALID_ARGUMENT, "file") from None
