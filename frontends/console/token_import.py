"""Imports tokens from an uploaded file, as `watchword token import` does: first the plan, then the change.

The file has secrets. So it is never written to disk, and travels back in the preview's form sealed for this session.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import Any, Final, NamedTuple

from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import Route

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.proposals import Answers, Unconfirmed
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.assignments import Assignments
from connectors.imports.tokens.import_run import ADDED, ADVANCED, ASSIGNED, CLASSIFIED, THERE, TokenImport
from connectors.imports.tokens.model import (
    FoundToken,
    TokenDefaults,
    TokenFile,
    TokenMapping,
    key_of,
    settings_of,
    valid,
)
from connectors.imports.tokens.reading import read_tokens
from connectors.imports.tokens.revoked_rows import DISABLED
from frontends.console.pages import Console, Staff, requires_session, with_passkey
from frontends.console.token_stock import TOKENS
from frontends.console.user_import import ENCODINGS, FILE_BYTES_MAX, SHOWN, encoding_in, field_of, with_answers
from frontends.web.forms import read_multipart_fields
from frontends.web.languages import said

TOKEN_IMPORT: Final = f"{TOKENS}/import"
TOKENS_MAX: Final = 2_000  # an import must end before a proxy gives up on the request
UPLOAD_S: Final = 600
EFFECTS: Final = {
    ADDED: said("added"),
    ASSIGNED: said("assigned"),
    ADVANCED: said("counter advanced"),
    CLASSIFIED: said("kind recorded"),
    DISABLED: said("disabled"),
    THERE: said("unchanged"),
}
# The label and the choices for each field of TokenDefaults.
DEFAULTS: Final = {
    "type": (said("Type"), ("totp", "hotp")),
    "interval": (said("Time step in seconds"), ("30", "60")),
    "digits": (said("Digits"), ("6", "8")),
    "algorithm": (said("Algorithm"), ("SHA1", "SHA256", "SHA512")),
    "secrets": (said("Encoding of the secrets"), ("hex", "base32", "base64")),
    "kind": (said("Kind of token"), ("hardware", "app")),
}


class Upload(NamedTuple):
    """A file, with the password or key that decrypts it."""

    data: bytes
    password: str
    key: str
    defaults: dict[str, str]
    encoding: str = ""

    def read(self, answers: Answers) -> TokenFile:
        key = key_of(self.key) or None
        defaults = TokenDefaults(**self.defaults)
        with SourceFile(Path("upload"), self.encoding, data=self.data) as source:
            return read_tokens(
                source, TokenMapping(key=key, password=self.password, defaults=defaults, answers=answers)
            )


@dataclass(frozen=True, slots=True)
class TokenImportPages:
    console: Console

    def routes(self) -> tuple[Route, ...]:
        return self.console.route(TOKEN_IMPORT, self.console_token_import, self.console_token_import_sent)

    @requires_session
    @with_passkey
    async def console_token_import(self, _: Request, staff: Staff) -> Response:
        return self._page(staff)

    def _page(self, staff: Staff, page: str = "token-import", **values: Any) -> Response:
        shared = {
            "error": "",
            "tokens_max": TOKENS_MAX,
            "defaults": DEFAULTS,
            "encodings": ENCODINGS,
            "of_tokens": True,
        }
        return self.console.page(page, staff, **shared | values)

    @requires_session
    async def console_token_import_sent(self, request: Request, staff: Staff) -> Response:
        await staff.client.check_tokens([])  # the cluster checks the role and the passkey before the file is read
        parts = await read_multipart_fields(request)
        data = parts.pop("file", b"")
        form = {name: value.decode(errors="replace") for name, value in parts.items()}
        forms = self.console.site.forms
        purpose = f"token import {sha256(staff.visit.session).hexdigest()}"
        upload = forms.open(purpose, form["upload"], Upload) if "upload" in form else _upload_in(form, data)
        if upload is None or len(upload.data) > FILE_BYTES_MAX:
            return self._page(staff.with_notice("import_too_large" if upload else "upload_over"))
        kept = {name: value for name, value in form.items() if name.startswith("guess-")}
        kept["upload"] = forms.seal(purpose, upload, UPLOAD_S)
        try:
            file = await asyncio.to_thread(with_answers, upload.read, form)
        except Unconfirmed as error:
            questions = {field_of(each): each.reason for each in error.proposals}
            return self._page(staff, "import-questions", kept=kept, questions=questions)
        except FileRefused as error:
            return self._page(staff.with_notice("tokens_refused"), error=error.wording)
        if len(file.found) + len(file.left_behind) > TOKENS_MAX:
            return self._page(staff.with_notice("import_too_large"))
        if file.phones or any(each.pin is not None for each in valid(file.found)):
            return self._page(staff.with_notice("tokens_with_pins"))
        return await self._import(staff, file, kept, form.get("plan", ""))

    async def _import(self, staff: Staff, file: TokenFile, kept: dict[str, str], confirmed: str) -> Response:
        """Show the plan, or carry it out if `confirmed` is the digest of exactly this plan."""
        problems: list[Problem] = []
        rows: list[tuple[FoundToken, str]] = []
        work = TokenImport(file, Assignments(), problems.append)

        def digest() -> str:
            effects = [(token.line, effect) for token, effect in rows]
            return sha256(repr((work.plan.summary, effects)).encode()).hexdigest()

        outcome = await work.run(
            staff.client,
            partial=True,
            confirm=lambda _: digest() == confirmed,
            show=lambda token, effect: rows.append((token, effect)),
        )
        if digest() == confirmed:
            return self._page(staff, "import-done", outcome=outcome, problems=problems[:SHOWN])
        return self._page(
            staff.with_notice("changed_meanwhile") if confirmed else staff,
            "token-import-preview",
            kept=kept | {"plan": digest()},
            plan=work.plan,
            problems=problems,
            rows=[(token.serial, token.user, settings_of(token), EFFECTS[effect]) for token, effect in rows],
            shown=SHOWN,
        )


def _upload_in(form: Mapping[str, str], data: bytes) -> Upload:
    defaults = {name: form[name] for name, (_, choices) in DEFAULTS.items() if form.get(name) in choices}
    return Upload(data, form.get("password", ""), form.get("key", ""), defaults, encoding_in(form))
