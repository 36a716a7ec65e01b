"""Removes what an intruder may have planted. A restore and the recovery of a running cluster share this code."""

from collections.abc import Mapping
from typing import Any

from msgspec.structs import replace

from cluster.state.core.store import SINGLE, Table, Transaction
from cluster.state.site import contents
from cluster.state.site.declarations import CONFIRMABLE
from cluster.state.site.records import APPLICATION_INDEX, KIT, NEEDS, PARTS, REVISIONS, UPLOADS, Parts


def empty_tables(transaction: Transaction, *tables: Table[Any]) -> None:
    for table in tables:
        for key in transaction.keys(table):
            transaction.delete(table, key)


def clean_site(transaction: Transaction, files: Mapping[bytes, Parts]) -> None:
    """Give each revision its file without recipients and confirmed destinations, and forget the recovery kit.

    Earlier revisions stay, so that the operator can find and revert the intruder's changes.
    """
    for key in transaction.keys(REVISIONS):
        if revision := transaction.read(REVISIONS, key):
            transaction.write(REVISIONS, key, replace(revision, parts=files[key]))
    for service in CONFIRMABLE:
        transaction.delete(NEEDS, service.encode())
    transaction.delete(KIT, SINGLE)  # `setup backups` would add its recipient again
    transaction.delete(APPLICATION_INDEX, SINGLE)  # it has positions in the file; the next revision brings a new one
    empty_tables(transaction, UPLOADS)
    for digest in set(transaction.keys(PARTS)) - contents.parts_in_use(transaction):
        transaction.delete(PARTS, digest)
