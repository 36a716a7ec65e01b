"""The reference pages of the manual, made from the code. `python -m tools.generate_reference` writes them."""

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Final

from cluster.node.configuration.reference import reference as configuration_reference
from cluster.services.core.error_reference import reference as error_reference
from tools.generate_reference.commands import command_reference
from tools.generate_reference.languages import template
from tools.generate_reference.log_events import log_event_reference
from tools.generate_reference.openapi import method_table, openapi_document
from tools.generate_reference.settings import settings_reference
from tools.generate_reference.site import site_reference
from tools.generate_reference.start_errors import start_error_reference
from tools.generate_reference.tables import table_overview

DOCS: Final = Path(__file__).resolve().parents[2] / "docs"
COMMANDS_PAGE: Final = "command-line.md"
MARKER: Final = "<!-- generated: python -m tools.generate_reference -->\n"


def _generate_below_marker(page: str, generate: Callable[[], str]) -> str:
    """Keep the handwritten text above the marker, and generate the rest."""
    written, marker, _ = (DOCS / page).read_text(encoding="utf-8").partition(MARKER)
    assert marker, f"docs/{page} must have the line {MARKER}"
    return written + marker + generate()


def _error_page() -> str:
    return error_reference() + start_error_reference()


PAGES: Final[dict[str, Callable[[], str]]] = {
    "configuration.md": configuration_reference,
    "settings.md": settings_reference,
    "site-reference.md": site_reference,
    "errors.md": _error_page,
    "log-events.md": log_event_reference,
    COMMANDS_PAGE: partial(_generate_below_marker, COMMANDS_PAGE, command_reference),
    "api.md": partial(_generate_below_marker, "api.md", method_table),
    "../development/tables.md": table_overview,
    "../frontends/api/openapi.json": openapi_document,
    "../languages/pages.pot": template,
}
