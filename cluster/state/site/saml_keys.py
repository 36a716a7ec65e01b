"""The signing key of each SAML application, and its change in two steps.

Gateways trust a certificate that an administrator has uploaded, so no timer and no revision changes a key. The
application's secret holds the file of the key that signs. Between the steps, the file of the next key follows it.
"""

import re
from typing import Final

from msgspec.structs import replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.parts import content_of
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.site import contents, kept, revisions
from cluster.state.site.commands import ChangeSamlKey
from cluster.state.site.records import NEEDS, SECRETS, saml_key_of

_END_OF_FILE: Final = re.compile(rb"(?<=-----END CERTIFICATE-----\n)")


def applications(reads: Reads) -> tuple[str, ...]:
    need = reads.read(NEEDS, b"saml")
    return need.applications if need else ()


def value_of(reads: Reads, application: str) -> bytes:
    """The application's key files. It is empty if there is no such application."""
    secret = reads.read(SECRETS, saml_key_of(application).encode())
    return content_of(reads, secret.parts) if secret else b""


def files_in(value: bytes) -> list[bytes]:
    """The file of the key that signs, and then that of a prepared key, if there is one."""
    return [each for each in _END_OF_FILE.split(value) if each]


@handles(ChangeSamlKey)
def change_saml_key(transaction: Transaction, command: ChangeSamlKey, context: Context) -> Result:
    """A prepared key is never replaced, since a gateway may already have its certificate.

    FAILED_PRECONDITION: `no_saml_application`, `no_next_key`.
    """
    name = saml_key_of(command.name)
    before = transaction.read(SECRETS, name.encode())
    if before is None or command.name not in applications(transaction):
        raise Refused(Code.FAILED_PRECONDITION, "no_saml_application")
    present, *prepared = files_in(value_of(transaction, command.name))
    if command.activate and not prepared:
        raise Refused(Code.FAILED_PRECONDITION, "no_next_key")
    if prepared and not command.activate:
        return RESULT_OK
    parts = contents.store(transaction, prepared[0] if command.activate else present + context.generated)
    kept.on_secret_change(transaction, name, context)
    after = replace(before, parts=parts, version=before.version + 1, set_ms=context.now_ms, set_by=context.client_short)
    transaction.write(SECRETS, name.encode(), after)
    revisions.note_change(transaction, context)
    contents.tidy(transaction, (), context)
    return context.change_result("saml_key_activated" if command.activate else "saml_key_prepared", command.name)
