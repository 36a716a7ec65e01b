"""Searches all disks at the end of a history for plaintext: without a key, no secret may be readable (promise 7).

The disks are those of all machines, removed and lost ones included, the shared mount, and the operator's vault. Audit
trails must pass as well: they have pseudonyms instead of names (docs/events.md).
"""

from base64 import b32encode, b64encode
from collections.abc import Iterable, Iterator, Mapping

from cluster.state.site.commands import PutPart
from cluster.state.tokens.commands import AddToken
from cluster.state.users.commands import AddUser
from tests.simulation.clients import Call
from tests.simulation.requests import PlainRequest
from tests.simulation.world import Violation
from tests.support.datastore.memory_files import MemoryFiles


def check_disks(disks: Mapping[str, MemoryFiles], calls: Iterable[Call]) -> int:
    """Returns the number of searched files. Raises Violation for a user's id, a token's secret or a one-time code."""
    readable = dict(_secrets(calls))
    files = [(f"{name}:{path}", data) for name, disk in disks.items() for path, data in disk.snapshot().items()]
    for path, data in files:
        for spelling, what in readable.items():
            if spelling in data or spelling in path.encode():
                raise Violation(f"{what} can be read in {path}")
    return len(files)


def _secrets(calls: Iterable[Call]) -> Iterator[tuple[bytes, str]]:
    """The secrets in all requests and answers, each as the bytes to search for and a description."""
    for call in calls:
        command = call.request.command if isinstance(call.request, PlainRequest) else None
        if isinstance(command, AddUser):
            yield command.user_id.encode(), "a user's id"
        elif isinstance(command, AddToken):
            yield from ((spelling, "a token's secret") for spelling in spellings(command.secret))
        elif isinstance(command, PutPart):
            yield command.data, "a part of the site file or of a secret"
        yield from ((code.encode(), "a one-time code") for code in call.shown)


def spellings(secret: bytes) -> tuple[bytes, ...]:
    """The secret's bytes, and their usual encodings as text."""
    base32 = b32encode(secret).rstrip(b"=")
    return secret, secret.hex().encode(), base32, base32.lower(), b64encode(secret).rstrip(b"=")
