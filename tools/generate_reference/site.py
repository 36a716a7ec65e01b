"""docs/site-reference.md: the tables of the site file, and the options of agent.toml."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec
import tomli
from msgspec import NODEFAULT, Struct, inspect

from cluster.state.site.declarations import SERVICE_OF, SERVICES
from frontends.site import schema
from frontends.site.machine_options import MachineOptions
from frontends.site.reading import choices_of, is_secret
from tools.generate_reference.repetition import Entries, find_shared, split_shared
from watchword.methods import BY_SPELLING, standard_name

INTRODUCTION: Final = """# Site file reference

This page lists the tables of the [site file](site.md) with their options. Names that end in `_s` are in seconds. A
*secret*, a *file* or a *folder* is stored with `watchword secret set NAME`, and written as `"secret:NAME"`. An option
`proxy` defaults to the address in `[proxy]`. The table `[settings]` has the [cluster's settings](settings.md).

This page is generated from `frontends/site/schema.py` and `tools/generate_reference/site_options.toml`.
"""
LIMITS: Final = """## Limits
The site file and each secret may have 1 MiB, and all revisions and secrets together 32 MiB. There can be 1,000
applications, 16 further directories, 2,000 secrets and 64 machines.

## File encodings
Configuration files, secrets, keys, certificates, email templates and RADIUS dictionaries may be UTF-8, or UTF-16 with a
byte-order mark, and may have any line endings. Text in another encoding, or with NUL characters, is refused.

- **Configuration files** mean exactly what TOML says. Invisible characters and non-breaking spaces and hyphens are
  refused, because they make a name another one that looks the same. If you need one, write its escape: `\\u00A0`.
  Put names with a backslash in single quotes, and write paths with `/`.
- **Certificates and keys** may have text around them, such as that of an email.
- **Secrets** are used exactly as written, without the line endings around them. Keep them to ASCII.
"""
PAGES: Final = {
    "organization": "web.md#add-your-logo-and-colors",
    "program": "program.md",
    "proxy": "site.md#use-an-http-proxy",
    "nodes": "load-balancer.md",
    **{name: each.manual for name, each in SERVICES.items() if each.manual},
}
DIRECTORY: Final = " Further directories are `[directories.NAME]`, with the same options."
TABLE_HEAD: Final = "| option | type or range | default | description |\n|---|---|---|---|\n"
SHARED_OPTIONS: Final = "## Shared options\nThese options are the same in every table that lists them as shared.\n\n"
PROMPT_PREFIX: Final = "prompts."
PROMPT_TYPE: Final = "text, up to 200 characters"  # A prompt of another type stays in its own table.
# The schema has defaults for these only for the sake of stored tables. See cluster/services/site/stated_options.py.
STATED_IN_NEW_TABLES: Final = frozenset({"applications.radius.password"})
MEANINGS: Final[dict[str, dict[str, str]]] = tomli.loads(
    Path(__file__).with_name("site_options.toml").read_text(encoding="utf-8")
)


@dataclass(frozen=True, slots=True)
class Section:
    """A table of the site file, or agent.toml, before the options that it shares with others are taken out."""

    title: str
    text: str
    rows: Entries
    prompts: Entries  # rows with only the name and the default


def site_reference() -> str:
    """Return the page. Shared options and prompts stand once, and each table's section links to them."""
    sections = site_sections()
    shared = find_shared([_optional_rows(section) for section in sections], sections_min=2)
    parts = [INTRODUCTION, *(_as_markdown(section, shared) for section in sections)]
    parts.append(SHARED_OPTIONS + TABLE_HEAD + "".join(shared.values()))
    return "\n".join([*parts, _prompt_reference(sections), LIMITS])


def site_sections() -> list[Section]:
    """Return every table with all of its options."""
    sections = [
        _section(f"`[{name}]`", _see(name) + (DIRECTORY if name == "directory" else ""), kind, name)
        for name, kind in schema.TABLES.items()
    ]
    sections += [
        _section(f'`[applications.NAME]` with `kind = "{name}"`', _see(name), kind, f"applications.{name}")
        for name, kind in schema.APPLICATIONS.items()
    ]
    machine = "This optional file in the agent's directory applies to one machine. Restart the agent after a change."
    return [*sections, _section("`agent.toml`", machine, MachineOptions, "agent")]


def _optional_rows(section: Section) -> Entries:
    """Return the rows that may be shared. A required option stays in its own table, where nobody overlooks it."""
    return {option: row for option, row in section.rows.items() if "| required |" not in row}


def _as_markdown(section: Section, shared: Entries) -> str:
    own_rows, shared_names = split_shared(section.rows, shared)
    text = f"## {section.title}\n{section.text}\n"
    if own_rows:
        text += f"\n{TABLE_HEAD}{''.join(own_rows)}"
    if shared_names:
        text += f"\n[Shared options](#shared-options): {shared_names}.\n"
    if section.prompts:
        text += "\nSee [Prompts](#prompts) for the other options in `prompts`.\n"
    return text


def _prompt_reference(sections: list[Section]) -> str:
    """List the prompts that all tables have in common, and then the others of each table."""
    with_prompts = [section for section in sections if section.prompts]
    shared = find_shared([section.prompts for section in with_prompts], sections_min=len(with_prompts))
    groups = {" and ".join(section.title for section in with_prompts): list(shared.values())}
    for section in with_prompts:
        groups[f"{section.title} only"], _ = split_shared(section.prompts, shared)
    text = f"## Prompts\nUsers see or type these texts. The type of each option is {PROMPT_TYPE}.\n"
    for title, rows in groups.items():
        text += f"\n| option in `prompts` of {title} | default |\n|---|---|\n{''.join(rows)}"
    return text


def _see(name: str) -> str:
    if name == "backups":
        return "See [backups.md](backups.md), and [offsite.md](offsite.md) for the table `[backups.offsite]`."
    page = PAGES.get(SERVICE_OF.get(name, name), f"{name}.md")
    return f"See [{page.partition('#')[0]}]({page})."


def _describe_option(table: str, option: str) -> str:
    """Return an option's description, or an empty string if it has none. A prompt is described by its default."""
    if option.startswith(PROMPT_PREFIX):
        return "A text that users see or type."
    return MEANINGS.get(table, {}).get(option) or MEANINGS["common"].get(option.rpartition(".")[2], "")


def _section(title: str, text: str, kind: type[Struct], name: str) -> Section:
    table = inspect.type_info(kind)
    assert isinstance(table, inspect.StructType)
    rows = {}
    prompts = {}
    for quoted_option, option_type, schema_default in _rows(table, "", {}):
        option = quoted_option.strip("`")
        default = "required" if f"{name}.{option}" in STATED_IN_NEW_TABLES else schema_default
        if option.startswith(PROMPT_PREFIX) and option_type == PROMPT_TYPE:
            prompt = option.removeprefix(PROMPT_PREFIX)
            prompts[prompt] = f"| `{prompt}` | {default} |\n"
        else:
            rows[option] = f"| `{option}` | {option_type} | {default} | {_describe_option(name, option)} |\n"
    return Section(title, text, rows, prompts)


def _rows(table: inspect.StructType, prefix: str, seen: dict[type, str]) -> Iterator[tuple[str, str, str]]:
    """`seen`: where each kind of table is listed first. Its options are not repeated."""
    for field in table.fields:
        name = prefix + field.name
        first = next(choices_of(field.type))
        inner = first.item_type if isinstance(first, inspect.CollectionType) else first
        if not isinstance(inner, inspect.StructType):
            yield f"`{name}`", _type(field.type, field.name), _default(field)
            continue
        listed = seen.setdefault(inner.cls, name)
        same = "" if listed == name else f", like `{listed}`"
        yield f"`{name}`", _type(field.type, field.name) + same, _default(field)
        if not same:
            yield from _rows(inner, f"{name}.", seen)


def _type(kind: inspect.Type, option: str) -> str:
    return ", or ".join(_one(each, option) for each in choices_of(kind) if not isinstance(each, inspect.NoneType))


def _one(kind: inspect.Type, option: str) -> str:
    match kind:
        case inspect.LiteralType() if set(kind.values) <= BY_SPELLING.keys():
            return ", ".join(f'`"{each}"`' for each in kind.values if each == standard_name(str(each)))
        case inspect.LiteralType():
            return ", ".join(f"`{msgspec.json.encode(each).decode()}`" for each in kind.values)
        case inspect.IntType() | inspect.FloatType():
            low = f"{kind.ge:,}" if kind.ge is not None else f"more than {kind.gt:,}" if kind.gt is not None else ""
            if kind.le is None:
                return f"{low} or more" if low else "number"
            return f"{low}{', up' if kind.ge is None else ''} to {kind.le:,}"
        case inspect.StrType():
            stored = "secret" if is_secret(kind) else "folder" if option in schema.FOLDERS else ""
            limit = f", up to {kind.max_length:,} characters" if kind.max_length else ""
            return stored or ("file" if option in schema.FILES else f"text{limit}")
        case inspect.CollectionType():
            limit = f" of up to {kind.max_length:,}" if kind.max_length else ""
            return f"list{limit}: {_type(kind.item_type, option)}"
        case inspect.BoolType():
            return "`true`, `false`"
    return "table"


def _default(option: inspect.Field) -> str:
    if option.required:
        return "required"
    if option.default is NODEFAULT or option.default in (None, "", ()):
        return ""
    return f"`{msgspec.json.format(msgspec.json.encode(option.default), indent=0).decode()}`"
