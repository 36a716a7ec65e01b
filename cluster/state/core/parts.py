"""Reads a content that is stored in parts: the site file, a secret or a list of rules. `site.contents` stores them."""

from cluster.state.core.context import Reads
from cluster.state.core.results import Code, Refused
from cluster.state.site.records import CONTENT_BYTES_MAX, PARTS, PARTS_OF_CONTENT_MAX, Parts


def content_of(reads: Reads, parts: Parts) -> bytes:
    """Join the parts. INVALID_ARGUMENT: `parts`, they are too large. FAILED_PRECONDITION: `part_missing`."""
    if len(parts) > PARTS_OF_CONTENT_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "parts")
    found = [reads.read(PARTS, each) for each in parts]
    if None in found:
        raise Refused(Code.FAILED_PRECONDITION, "part_missing")
    content = b"".join(each for each in found if each)
    if len(content) > CONTENT_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "parts")
    return content
