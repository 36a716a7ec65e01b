"""`watchword web languages`: lists missing translations of pages, email, text messages and calls."""

import re
from pathlib import Path
from typing import Annotated

import typer

from tools.output import ExitCode
from tools.session import Session
from watchword.errors import InvalidArgument

TAG = re.compile(r"[a-z]{2,3}(-[a-z0-9]{2,8})*")


def languages(
    session: Session,
    tag: Annotated[
        str, typer.Argument(metavar="[TAG]", help="A new language to include, such as it.", show_default=False)
    ] = "",
    translations: Annotated[
        Path | None,
        typer.Option(metavar="FOLDER", help="Check only the pages in your own folder.", show_default=False),
    ] = None,
) -> ExitCode:
    """List the languages and their missing translations.

    Anything untranslated appears in English. docs/mail.md describes how to add a language.

    Exit codes: 1 if any translation is missing.

    With --json: {"languages": {TAG: [what is missing]}}
    """
    if tag and not TAG.fullmatch(tag):
        raise InvalidArgument(f"{tag} is no language", advice="write its code in small letters, such as it or pt")
    found = find_missing_texts(tag) if translations is None else missing_pages(translations)
    lines = [f"{tag}: {f'lacks {len(lacks)}' if lacks else 'complete'}" for tag, lacks in found.items()]
    details = [f"  {tag}  {each}" for tag, lacks in found.items() for each in lacks]
    session.output.answer({"languages": found}, *lines, *details)
    return ExitCode.REJECTED if details else ExitCode.OK


def find_missing_texts(further: str = "") -> dict[str, list[str]]:
    """Return the missing page texts, emails, text messages and call recordings, by language."""
    from connectors.sms.wording import Wording, texts_of
    from frontends.web.languages import ENGLISH, LANGUAGES, PAGES, catalogues, messages_of

    pages = messages_of(LANGUAGES / "pages.pot")
    english = _files(LANGUAGES / ENGLISH)
    tags = {further, *(each.name for each in LANGUAGES.iterdir() if each.is_dir())} - {ENGLISH, ""}
    return {
        tag: [
            *(f"{PAGES}: {text}" for text in pages if not catalogues().get(tag, {}).get(text)),
            *(f"texts.toml: {kind}" for kind in Wording.__struct_fields__ if tag not in texts_of(kind)),
            *sorted(english - _files(LANGUAGES / tag)),
        ]
        for tag in sorted(tags)
    }


def missing_pages(folder: Path) -> dict[str, list[str]]:
    """Return the page texts that an operator's translations leave in English. Raises InvalidArgument."""
    from frontends.errors import ConfigurationError
    from frontends.web.languages import ENGLISH, LANGUAGES, PAGES, catalogues, messages_of, read_added

    try:
        added = read_added(folder)
    except ConfigurationError as error:
        raise InvalidArgument(error.problem, advice=error.advice) from error
    pages = messages_of(LANGUAGES / "pages.pot")
    complete = {ENGLISH, *catalogues()}
    return {
        tag: [f"{PAGES}: {text}" for text in pages if tag not in complete and not own.get(text)]
        for tag, own in added.items()
    }


def _files(folder: Path) -> set[str]:
    """List a language's email and call files."""
    return {str(each.relative_to(folder)) for each in folder.glob("*/*")}
