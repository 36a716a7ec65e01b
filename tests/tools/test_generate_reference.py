"""The generated pages of the manual are those that the code makes now."""

import re

import pytest

from tools.generate_reference import COMMANDS_PAGE, DOCS, PAGES
from tools.generate_reference.commands import SHARED, command_contexts
from tools.generate_reference.log_events import logged_events
from tools.generate_reference.log_meanings import LEVELS, MEANINGS
from tools.generate_reference.site import site_sections
from tools.kek_source import KEK_HELP
from tools.session import format_help_row


@pytest.mark.parametrize("name", PAGES)
def test_the_page_is_up_to_date(name: str) -> None:
    assert (DOCS / name).read_text("utf-8") == PAGES[name](), "run: python -m tools.generate_reference"


@pytest.mark.parametrize("program", MEANINGS)
def test_every_log_event_has_a_meaning_and_is_still_logged(program: str) -> None:
    described = set(MEANINGS[program])
    assert described == set(logged_events(program)) | (described & set(LEVELS)), (
        "see tools/generate_reference/log_meanings.py"
    )


def test_every_option_of_the_site_file_has_a_description() -> None:
    rows = PAGES["site-reference.md"]().splitlines()
    assert [row for row in rows if row.endswith("|  |")] == [], "see tools/generate_reference/site_options.toml"


def section_of(page: str, heading: str) -> str:
    """Return the text from the heading that begins with `heading` to the next heading."""
    assert f"\n{heading}" in page
    return page.partition(f"\n{heading}")[2].partition("\n##")[0] + "\n"


def shared_names(section: str) -> list[str]:
    return re.findall(r"`([^`]+)`", "".join(re.findall(r"\(#shared-\w+\): (.*)", section)))


def test_each_option_of_a_table_is_found_from_its_section() -> None:
    page = PAGES["site-reference.md"]()
    shared = section_of(page, "## Shared options")
    prompt_tables = section_of(page, "## Prompts").split("\n\n")
    for table in site_sections():
        section = section_of(page, f"## {table.title}\n")
        for option, row in table.rows.items():
            assert row in (shared if option in shared_names(section) else section), (table.title, option)
        prompts = "".join(f"{each}\n" for each in prompt_tables if table.title in each.partition("\n")[0])
        for row in table.prompts.values():
            assert "(#prompts)" in section
            assert row in prompts, (table.title, row)


def test_each_option_of_a_command_is_found_from_its_section() -> None:
    page = PAGES[COMMANDS_PAGE]()
    shared = section_of(page, "### Shared options")
    sections = {}
    for text in page.split("\n### `")[1:]:
        command = re.match(r"[a-z][a-z0-9-]*( [a-z][a-z0-9-]*)*", text)
        assert command
        sections[f"watchword {command[0]}"] = text
    for context in command_contexts():
        section = sections[context.command_path]
        for option in context.command.params:
            if option.param_type_name != "option" or option.name in SHARED or option.help in {KEK_HELP, None, ""}:
                continue
            name, _ = format_help_row(option, context)
            text = shared if name in shared_names(section) else section
            item = text.partition(f"- `{name}`: ")[2]
            assert item.startswith(option.help.partition("docs/")[0]), (context.command_path, name)


@pytest.mark.parametrize("program", MEANINGS)
def test_each_log_event_is_found_from_its_programs_section(program: str) -> None:
    page = PAGES["log-events.md"]()
    section = section_of(page, f"## {program}\n")
    for event, meaning in MEANINGS[program].items():
        text = section_of(page, "## Shared events") if event in shared_names(section) else section
        assert meaning in text.partition(f"\n| `{event}` |")[2].partition("\n")[0], event
