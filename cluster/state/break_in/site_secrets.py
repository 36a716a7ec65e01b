"""Decides which of the site's secrets an intruder knows.

The value counts, and not its date. So storing the same password again changes nothing, and neither does a rotation
after which the stolen key is still accepted.
"""

from collections.abc import Sequence
from hashlib import sha256
from typing import Final, Literal

from cluster.state.app.records import STORE_APP_KEY
from cluster.state.break_in.records import EXPOSED_VALUES, BreakIn, is_old
from cluster.state.core.context import Reads
from cluster.state.core.parts import content_of
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.site import saml_keys
from cluster.state.site.records import GENERATED, KEPT_SECRETS, NEEDS, SAML_KEY, SECRETS, Secret

SecretKind = Literal["application", "password", "file", "unused"]
# These options name files that are not confidential. A test compares them with the site file's schema.
PUBLIC_OPTIONS: Final = frozenset(
    {"ca_file", "certificate_file", "certificate", "keys_file", "people_file", "dictionaries", "logo"}
    | {"templates", "prompts", "translations"}
)


def kind_of(uses: Sequence[str]) -> SecretKind:
    """An option counts as a password unless it is known to be something else."""
    places = [each.partition(" ")[0] for each in uses]
    if not places:
        return "unused"
    if any(each.startswith("applications.") and each.endswith(".secret") for each in places):
        return "application"
    return "file" if all(each.rpartition(".")[2] in PUBLIC_OPTIONS for each in places) else "password"


def _digest(value: bytes) -> bytes:
    return sha256(b"watchword exposed value\0" + value.strip()).digest()


def _values(reads: Reads, name: str, secret: Secret) -> list[bytes]:
    """The values that are in force. A SAML application has a prepared key instead of a previous one."""
    if name.startswith(SAML_KEY):
        return saml_keys.files_in(content_of(reads, secret.parts))
    return [content_of(reads, parts) for parts in (secret.parts, secret.previous) if parts]


def note_exposed(reads: Reads, transaction: Transaction) -> None:
    """Remember all values that `reads` has now."""
    for table in (SECRETS, KEPT_SECRETS):
        for key in reads.keys(table):
            if secret := reads.read(table, key):
                for value in _values(reads, key.decode(), secret):
                    note_value(transaction, value)
    if store_app_key := reads.read(STORE_APP_KEY, SINGLE):
        note_value(transaction, store_app_key)


def note_value(transaction: Transaction, value: bytes) -> None:
    transaction.write(EXPOSED_VALUES, _digest(value), True)


def is_noted(reads: Reads, value: bytes) -> bool:
    return reads.read_packed(EXPOSED_VALUES, _digest(value)) is not None


def is_known(reads: Reads, break_in: BreakIn, value: bytes) -> bool:
    return not break_in.keys_ms or is_noted(reads, value)


def is_exposed(reads: Reads, break_in: BreakIn, name: str, secret: Secret) -> bool:
    """A file that is not confidential only has to be stored again, since the intruder may have replaced it."""
    if kind_of(secret.uses) == "file" and not name.startswith(GENERATED):
        return is_old(break_in, secret.set_ms)
    return any(is_known(reads, break_in, each) for each in _values(reads, name, secret))


def has_exposed_mail_password(reads: Reads, break_in: BreakIn) -> bool:
    """With that password, the intruder could read the setup links among the account's sent emails."""
    need = reads.read(NEEDS, b"mail")
    return any(
        kind_of(secret.uses) != "file" and is_exposed(reads, break_in, name, secret)
        for name in (need.secrets if need else ())
        if (secret := reads.read(SECRETS, name.encode()))
    )
