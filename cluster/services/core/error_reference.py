"""Generates docs/errors.md from the table in `cluster.services.errors` and the client library's exceptions."""

from collections.abc import Iterator
from typing import Final

from cluster.services.errors import PLACEHOLDER, ErrorKind
from watchword import errors

INTRODUCTION: Final = """# Errors

A call that fails ends with a gRPC status code, a reason, and one line that says what is wrong and what to do next.
Programs act on the status code and the reason, which never change. The line may change between releases.

```
$ watchword client revoke vpn
watchword: there is no client vpn: look for it with `watchword client list`
$ watchword client revoke vpn --json
{"error": "NO_SUCH_CLIENT", "message": "there is no client vpn", "advice": "look for …", "exit_code": 1}
```

In gRPC the reason is in a `google.rpc.ErrorInfo` with the domain `watchword`, and the advice in its metadata, under
`next`. Beside it, `BadRequest` names the wrong field, `PreconditionFailure` and `ResourceInfo` name what the error is
about, and `RetryInfo` says when to try again. After `UNAVAILABLE` and `RESOURCE_EXHAUSTED` the client library tries
the other nodes by itself.

This page is generated from `cluster/services/errors.py` and the exceptions: `python -m tools.generate_reference`.

## Errors of the cluster

| reason | status code | meaning | what to do |
|---|---|---|---|
"""

OF_THE_CLIENT: Final = """
## Errors of the client library

`watchword` raises these exceptions. Each has the node's reason, or the one below if no node answered with an error.

| reason | exception | meaning |
|---|---|---|
"""


def reference() -> str:
    """The page, as Markdown."""
    return "".join([INTRODUCTION, *sorted(_cluster_error_rows()), OF_THE_CLIENT, *sorted(_client_error_rows())])


def _cluster_error_rows() -> Iterator[str]:
    for kind in ErrorKind:
        row = kind.value
        yield PLACEHOLDER.sub(r"*\1*", f"| `{kind.reason}` | {row.status.name} | {row.text} | {row.advice} |\n")


def _client_error_rows() -> Iterator[str]:
    for kind in vars(errors).values():
        if isinstance(kind, type) and issubclass(kind, errors.WatchwordError):
            about = " ".join((kind.__doc__ or "").split("\n\n")[0].split())
            yield f"| `{kind.reason}` | `{kind.__name__}` | {about} |\n"
