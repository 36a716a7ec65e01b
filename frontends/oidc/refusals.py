"""Logs why an application's request was refused, since most applications tell their users only that it failed."""

from collections.abc import Mapping

from starlette.responses import JSONResponse, Response
from structlog.typing import FilteringBoundLogger

from frontends.oidc.clients import OidcClient
from frontends.web.returning import log_refusal


class OidcRefusalLog:
    """`client` is the ID that a request claims. Only a registered one is logged: another may be a misplaced secret."""

    def __init__(self, log: FilteringBoundLogger, clients: Mapping[str, OidcClient]) -> None:
        self._log = log
        self._names = {name: each.options.key for name, each in clients.items()}

    def log(self, client: str, error: str, cause: str, sent: str = "") -> None:
        log_refusal(self._log, self._names.get(client, ""), error, cause, sent)

    def answer(
        self,
        client: str,
        error: str,
        cause: str,
        status: int = 400,
        headers: Mapping[str, str] | None = None,
        *,
        sent: str = "",
    ) -> Response:
        """Log the refusal of a direct call, and build its response."""
        self.log(client, error, cause, sent)
        return error_answer(error, cause, status, headers)


def error_answer(error: str, text: str, status: int = 400, headers: Mapping[str, str] | None = None) -> Response:
    """Build an error response (RFC 6749, section 5.2)."""
    return JSONResponse({"error": error, "error_description": text}, status, headers)
