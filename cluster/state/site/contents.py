"""Contents that are larger than a request: they are uploaded in parts, which are stored by their digests."""

from hashlib import sha256

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.rules.records import RULE_LISTS
from cluster.state.site.commands import PutPart
from cluster.state.site.records import (
    CONTENT_BYTES_MAX,
    KEPT_SECRETS,
    PART_BYTES_MAX,
    PARTS,
    PARTS_MAX,
    REVISIONS,
    SECRETS,
    STORED_BYTES_MAX,
    UPLOAD_MS,
    UPLOADS,
    Parts,
)


@handles(PutPart)
def put_part(transaction: Transaction, command: PutPart, context: Context) -> Result:
    """Store an uploaded part under its digest. Refuses with FAILED_PRECONDITION `site_full` if it does not fit."""
    if not 0 < len(command.data) <= PART_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "data")
    digest = sha256(command.data).digest()
    transaction.write(PARTS, digest, command.data)
    transaction.write(UPLOADS, digest, context.now_ms + UPLOAD_MS)
    if _is_overfull(transaction):
        tidy(transaction, (), context)
        if _is_overfull(transaction):
            raise Refused(Code.FAILED_PRECONDITION, "site_full")
    return RESULT_OK


def split(content: bytes) -> list[bytes]:
    return [content[start : start + PART_BYTES_MAX] for start in range(0, len(content), PART_BYTES_MAX)]


def store(transaction: Transaction, content: bytes) -> Parts:
    """Store a content that a handler has made. FAILED_PRECONDITION: `site_full`."""
    parts = split(content)
    for part in parts:
        transaction.write(PARTS, sha256(part).digest(), part)
    if len(content) > CONTENT_BYTES_MAX or _is_overfull(transaction):
        raise Refused(Code.FAILED_PRECONDITION, "site_full")
    return tuple(sha256(part).digest() for part in parts)


def _is_overfull(reads: Reads) -> bool:
    digests = reads.keys(PARTS)
    return (
        len(digests) > PARTS_MAX
        or sum(len(reads.read_packed(PARTS, each) or b"") for each in digests) > STORED_BYTES_MAX
    )


def parts_in_use(reads: Reads) -> set[bytes]:
    """The digests of all parts of revisions, secrets and rule lists."""
    used: set[bytes] = set()
    for key in reads.keys(REVISIONS):
        if revision := reads.read(REVISIONS, key):
            used.update(revision.parts)
    for table in (SECRETS, KEPT_SECRETS):
        for key in reads.keys(table):
            if secret := reads.read(table, key):
                used.update(secret.parts, secret.previous)
    for key in reads.keys(RULE_LISTS):
        if rules := reads.read(RULE_LISTS, key):
            used.update(rules.file, rules.rules)
    return used


def tidy(transaction: Transaction, taken: Parts, context: Context) -> None:
    """Delete the parts that nothing uses, except recent uploads. `taken`: the uploads that this command has used."""
    for digest in transaction.keys(UPLOADS):
        if digest in taken or (transaction.read(UPLOADS, digest) or 0) <= context.now_ms:
            transaction.delete(UPLOADS, digest)
    used = parts_in_use(transaction)
    for digest in transaction.keys(PARTS):
        if digest not in used and transaction.read_packed(UPLOADS, digest) is None:
            transaction.delete(PARTS, digest)
