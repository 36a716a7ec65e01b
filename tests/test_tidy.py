"""Checks the rules of CONTRIBUTING.md that a program can check."""

import ast
import re
from collections import defaultdict
from collections.abc import Iterator
from configparser import ConfigParser
from functools import cache
from graphlib import TopologicalSorter
from pathlib import Path

import grimp
import pytest

from cluster.state.core import features
from cluster.state.core.commands import VERSION
from cluster.state.handlers import CURRENT

ROOT = Path(__file__).resolve().parent.parent
PACKAGES = ("factors", "datastore", "cluster", "watchword", "connectors", "frontends", "agent", "demo", "tools")
FUNCTION_LINES_MAX = 70
UPWARD_IMPORTS = 13  # the exceptions to the floors of the state, in .importlinter; never raise it
# Folders of tests/ that implement a method of testing, which other folders may use.
HARNESSES = ("linearizability", "mutants", "outside", "released", "simulation")

# "path:function" -> why the function may be longer.
LONG_FUNCTIONS: dict[str, str] = {
    "cluster/raft/engine.py:__init__": "takes what the engine uses and wires its parts, one line each",
    "tools/restore/commands.py:restore": "has its help text, and two lines for each option",
}

TEXT = {".py", ".pyi", ".md", ".toml", ".proto", ".sh", ".txt", ".ini", ".cfg", ".yml", ".yaml", ""}
LEFT_OUT = {".git", ".venv", ".watchword", ".watchword-demo", ".hypothesis", "__pycache__", "build", "dist", "results"}

# The patterns are split, so that this file doesn't match them itself.
BANNED = {
    "work that was left out": re.compile(r"\bTO" + r"DO\b|\bFIX" + r"ME\b|\bXX" + r"X\b"),
    "a path of one machine": re.compile(r"(?<![\w.}-])/(?:home/\w+|root)/|/tmp" + r"/[a-z0-9_.]"),
    "a package registry's host": re.compile("py" + r"pi\.org|python" + r"hosted|/simp" + r"le/|index" + "-url"),
}
IMPORT_FROM_TESTS = re.compile(r"^ *((?:from|import) tests\b[^(#\n]*(?:\([^)]*\))?)", re.MULTILINE)
_RELEASE = r"""(?:["']\d+\.\d+(?:\.\d+)?["']|__version__|PREVIOUS)"""
ORDERS_RELEASES_AS_TEXT = re.compile(rf" [<>]=? {_RELEASE}|{_RELEASE} [<>]=? |float\((?:__version__|release\b)")
UNSAFE = re.compile(r"\bpick" + r"le\.(?:loads?|Unpickler)\b|\bmarshal\.loads?\b|\byaml\.load\b")
_MESSAGE = r"(?:str\((?:error|refus\w+)\)|\b(?:error|refus\w+)\.(?:message|problem|advice))"
READS_A_MESSAGE = re.compile(
    rf"""\.r?(?:partition|split)\(["']; ["']|["'] (?:not )?in {_MESSAGE}"""
    rf"|{_MESSAGE}\.(?:r?partition|r?find|startswith|endswith|r?split\([^)])"
)
# path -> why it may cut or search an error's message.
MESSAGE_READERS = {
    "datastore/errors.py": "defines `problem` and `advice`",
    "connectors/errors.py": "defines `problem` and `advice`",
    "connectors/imports/tables/table.py": "the csv module's errors have no reasons",
    "connectors/mail/delivery.py": "reads the replies of mail servers",
    "connectors/mail/templates.py": "Jinja's errors have no reasons",
    "frontends/site/reading.py": "msgspec's errors have no reasons",
    "connectors/imports/tokens/assignments.py": "rewords advice that names released options",
    "tools/users/import_dialog.py": "rewords advice that names released options",
}
HIDES_ERRORS = re.compile(
    r"\.exists\(\)|\.(?:is_file|is_dir|rglob|glob)\b(?!\.)|\bos\.path\.(?:l?exists|isfile|isdir)\b|from glob import"
)
# The beginning of a path -> why an error may count as a missing file there.
MAY_OVERLOOK_FILES = {
    "agent/machine/ownership.py": "a file that stays root's is reported by the service",
    "agent/problems.py": "only warns",
    "cluster/node/backup/mounts.py": "only wakes an automounter",
    "cluster/node/certificates/tls_files.py": "reading the file reports the error",
    "cluster/node/client_connections.py": "looks for the kernel's features",
    "cluster/node/time_service.py": "looks for the system's features",
    "connectors/directory/configuration.py": "refuses a CA file that it doesn't find",
    "connectors/imports/drop_folder/folder.py": "refuses or skips what is no file",
    "connectors/languages.py": "lists the product's own translations",
    "connectors/mail/": "lists templates, which only change the wording",
    "connectors/voice/prompts.py": "lists recordings, which only change the wording",
    "demo/": "is no site",
    "frontends/console/manual.py": "lists the product's own pages",
    "frontends/mailbox/": "belongs to the demo",
    "frontends/password/access.py": "refuses a CA file that it doesn't find",
    "frontends/radius/dictionary_lines.py": "an attribute of an optional file that is left out is refused as unknown",
    "frontends/web/languages.py": "lists translations",
    "tools/agent_child.py": "a socket that is not found is reported by its user",
    "tools/backup/error_messages.py": "only words an error",
    "tools/cluster/local_nodes.py": "only adds advice to an error",
    "tools/cluster/renewal.py": "looks for profiles among places that the user may not see",
    "tools/drill/cleanup.py": "only removes the leftovers that it can see",
    "tools/generate_": "generates the manual and the prompts",
    "tools/kek_source.py": "a key that is not found is asked for",
    "tools/nodes/commands.py": "only words advice",
    "tools/output.py": "only words an error",
    "tools/restore/memory.py": "only estimates",
    "tools/restore/restore_keys.py": "a key that is not found is asked for",
    "tools/session.py": "looks for a profile among places that the user may not see",
    "tools/unit_credentials.py": "a credential that is not found is reported by its reader",
    "tools/users/token_imports.py": "reading the file reports the error",
    "tools/web/languages.py": "lists translations",
    "watchword/paths.py": "names what it replaces",
    "watchword/profile.py": "reading the file reports the error",
    "watchword/text_files.py": "only words an error",
}
BROAD = {"Exception", "BaseException"}
NOQA = re.compile(r"#\s*noqa:\s*[A-Z]+[0-9]+(?:,\s*[A-Z]+[0-9]+)*")


@cache
def files() -> tuple[Path, ...]:
    """The project's own text files, relative to its root."""

    def walk(directory: Path) -> Iterator[Path]:
        for path in sorted(directory.iterdir()):
            if path.name in LEFT_OUT or path.name.endswith((".egg-info", "_cache")) or path.is_symlink():
                continue
            if path.is_dir():
                yield from walk(path)
            elif path.suffix in TEXT and not is_generated(path):
                yield path.relative_to(ROOT)

    return tuple(walk(ROOT))


def is_generated(path: Path) -> bool:
    return path.parent.name == "v1" and "_pb2" in path.name


def sources(*directories: str) -> list[Path]:
    return [path for path in files() if path.suffix == ".py" and (not directories or path.parts[0] in directories)]


@cache
def text(path: Path) -> str:
    return (ROOT / path).read_text(encoding="utf-8")


@cache
def parsed(path: Path) -> ast.Module:
    return ast.parse(text(path))


@cache
def nodes(path: Path) -> tuple[ast.AST, ...]:
    """The definitions, imports, calls and exception handlers of a file."""
    kinds = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Import, ast.ImportFrom, ast.Call, ast.ExceptHandler)
    return tuple(node for node in ast.walk(parsed(path)) if isinstance(node, kinds))


def findings(pattern: re.Pattern[str], paths: list[Path]) -> list[str]:
    return [
        f"{path}:{number}: {line.strip()}"
        for path in paths
        for number, line in enumerate(text(path).splitlines(), 1)
        if pattern.search(line)
    ]


def test_the_projects_files_are_found() -> None:
    assert {"README.md", "Makefile", "watchword/client.py", "tests/test_tidy.py"} <= {str(path) for path in files()}


def test_no_function_is_too_long() -> None:
    long = {}
    for path in sources(*PACKAGES):
        for node in nodes(path):
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
                lines = (node.end_lineno or node.lineno) - node.lineno + 1
                if lines > FUNCTION_LINES_MAX:
                    long[f"{path}:{node.name}"] = lines
    assert {name: lines for name, lines in long.items() if name not in LONG_FUNCTIONS} == {}


@pytest.mark.parametrize("what", BANNED)
def test_nothing_names(what: str) -> None:
    assert findings(BANNED[what], list(files())) == []


def test_nothing_unpickles() -> None:
    assert findings(UNSAFE, sources()) == []


def test_no_code_depends_on_the_wording_of_an_error() -> None:
    """Use the error's `problem` and `advice`, and branch on its class or `reason`."""
    assert findings(READS_A_MESSAGE, [path for path in sources(*PACKAGES) if str(path) not in MESSAGE_READERS]) == []


@pytest.mark.parametrize("line", ['text.partition("; ")', 'str(error).split(":")', '"expired" in error.message'])
def test_reading_a_message_is_noticed(line: str) -> None:
    assert READS_A_MESSAGE.search(line)


def test_no_code_takes_an_error_for_a_missing_file() -> None:
    """Use `watchword.paths`. Only code that decides no access, deletion or restore may be an exception."""
    strict = [path for path in sources(*PACKAGES) if not str(path).startswith(tuple(MAY_OVERLOOK_FILES))]
    assert findings(HIDES_ERRORS, strict) == []


@pytest.mark.parametrize("line", ["key.exists()", "filter(Path.is_dir, it)", 'node.glob("*")', "os.path.lexists(it)"])
def test_hiding_an_error_is_noticed(line: str) -> None:
    assert HIDES_ERRORS.search(line)


def test_no_code_orders_releases_as_text() -> None:
    """As text or as a fraction, 0.10 comes before 0.9. Compare command versions, or use `packaging.version`."""
    others = [path for path in sources() if path != Path("tests/test_tidy.py")]
    assert findings(ORDERS_RELEASES_AS_TEXT, others) == []


@pytest.mark.parametrize("line", ['name >= "0.3.0"', '"0.9" < name', "name < __version__", "float(release[:3])"])
def test_ordering_releases_as_text_is_noticed(line: str) -> None:
    assert ORDERS_RELEASES_AS_TEXT.search(line)


def find_closed_version_checks(source: str) -> list[str]:
    """The features and commands of released versions that the source asks the cluster for, and versions by number."""
    commands = {row.command.__name__: row.command.SINCE for row in CURRENT.rows.values()}
    named = [(name, getattr(features, name)) for name in re.findall(r"\bfeatures\.([A-Z_0-9]+)", source)]
    named += [(name, commands.get(name, 0)) for name in re.findall(r"\b(\w+)\.SINCE\b", source)]
    named += [(name, int(since)) for name, since in re.findall(r"(?m)^(\w+ING_VERSION|SINCE): Final = (\d+)", source)]
    named += [(text, int(since)) for text, since in re.findall(r"(command_version [<>]=? (\d+))", source)]
    named += [(name, 0) for name in re.findall(r"takes_options_of_\w+|BEFORE_0_\d|FIRST_WITH_AGENTS", source)]
    return [name for name, since in named if since < VERSION]


def test_only_the_state_checks_for_released_versions() -> None:
    """No node serves below the previous release's version. So when a new version opens, delete what this finds."""
    outside = [path for path in sources(*PACKAGES) if not path.is_relative_to("cluster/state")]
    assert [f"{path}: {name}" for path in outside for name in find_closed_version_checks(text(path))] == []


@pytest.mark.parametrize(
    "line", ["version >= features.API_KEYS", "version < EraseToken.SINCE", "command_version < 9", "SINCE: Final = 8"]
)
def test_a_check_for_a_released_version_is_noticed(line: str) -> None:
    assert find_closed_version_checks(line)


def is_broad(handler: ast.ExceptHandler) -> bool:
    kinds = handler.type.elts if isinstance(handler.type, ast.Tuple) else [handler.type]
    return any(kind is None or (isinstance(kind, ast.Name) and kind.id in BROAD) for kind in kinds)


def has_reason(line: str) -> bool:
    """Whether a line has a comment other than one for the linter."""
    return re.search(r"#.*[a-z]{3,}", NOQA.sub("#", line)) is not None


@pytest.mark.parametrize(
    ("line", "expected"),
    [("except Exception:", False), ("except Exception:  # noqa: BLE001", False), ("# a caller's bug ends here", True)],
)
def test_a_comment_for_the_linter_is_no_reason(line: str, expected: bool) -> None:
    assert has_reason(line) is expected


def test_broad_excepts_have_a_reason() -> None:
    """`except Exception` can hide defects. It must raise the error again, or have a comment with the reason."""
    broad = []
    for path in sources(*PACKAGES, "bench"):
        lines = text(path).splitlines()
        for node in nodes(path):
            if not isinstance(node, ast.ExceptHandler) or not is_broad(node):
                continue
            raises_again = any(isinstance(inner, ast.Raise) for inner in ast.walk(node))
            if not raises_again and not any(map(has_reason, lines[node.lineno - 1 : node.lineno + 1])):
                broad.append(f"{path}:{node.lineno}")
    assert broad == []


def test_only_tools_print() -> None:
    prints = [
        f"{path}:{node.lineno}"
        for path in sources(*(package for package in PACKAGES if package not in {"agent", "demo", "tools"}))
        for node in nodes(path)
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "print"
    ]
    assert prints == []


def test_every_module_has_a_docstring() -> None:
    silent = [
        str(path) for path in sources(*PACKAGES) if text(path).strip() and ast.get_docstring(parsed(path)) is None
    ]
    assert silent == []


def test_no_module_has_a_vague_name() -> None:
    vague = {"utils", "util", "helpers", "helper", "common", "misc", "manager"}
    assert [str(path) for path in sources() if path.stem in vague] == []


def test_classes_on_the_sign_in_path_have_unique_names() -> None:
    path = ("frontends/sign_in/", "frontends/web/", "frontends/saml/", "frontends/oidc/")
    places = defaultdict(list)
    for file in (each for package in PACKAGES for each in (ROOT / package).rglob("*.py") if "v1" not in each.parts):
        for name in re.findall(r"^class ([A-Z]\w*)", file.read_text(), re.MULTILINE):
            places[name].append(str(file.relative_to(ROOT)))
    shared = {name: own for name, own in places.items() if own[1:] and any(each.startswith(path) for each in own)}
    assert shared == {}


def test_generated_code_is_left_alone() -> None:
    heads = [path.read_text(encoding="utf-8")[:400] for path in (ROOT / "watchword" / "v1").glob("*_pb2*.py")]
    assert len(heads) >= 6
    assert all("protocol buffer compiler" in head or "generated" in head.lower() for head in heads)


def test_links_between_pages_work() -> None:
    broken = [
        f"{path}: {target}"
        for path in files()
        if path.suffix == ".md"
        for target in re.findall(r"\]\(([^)#\s]+)[^)]*\)", text(path))
        if "://" not in target and not (ROOT / path.parent / target).exists()
    ]
    assert broken == []


def test_no_files_import_each_other_in_a_cycle() -> None:
    graph = grimp.build_graph(*PACKAGES, cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}
    assert "tools.main" in TopologicalSorter(imports).static_order()  # a CycleError names the files


def test_the_imports_that_point_up_in_the_state_only_get_fewer() -> None:
    """`make lint` refuses an exception that is no longer needed. Delete it then, and lower the number."""
    contracts = ConfigParser()
    contracts.read(ROOT / ".importlinter", encoding="utf-8")
    ground = ("*.records", "*.commands", "*.declarations", "users.fields")
    floors = {f"cluster.state.** -> cluster.state.{modules}" for modules in (*ground, "core.*")}
    floors |= {f"cluster.state.{queries} -> cluster.state.**" for queries in ("*.reads", "sign_in.problems")}
    floors.add("cluster.state.*.reads -> cluster.state.*.reads")
    exceptions = []
    for name in ("state-ground", "state-floors", "state-queries"):
        ignored = contracts[f"importlinter:contract:{name}"]["ignored_imports"].strip().splitlines()
        exceptions += [line for line in ignored if line not in floors]
    assert [line for line in exceptions if "*" in line] == []
    assert len(exceptions) == UPWARD_IMPORTS


def imports_from_tests() -> Iterator[tuple[Path, list[str]]]:
    """What tests and benchmarks import from `tests`: the importing file, and the parts of the name after `tests.`."""
    for path in sources("tests", "bench"):
        if path.is_relative_to("tests/mutants"):
            continue  # a mutant imports the test that must catch it, in order to run it
        for node in ast.parse("\n".join(IMPORT_FROM_TESTS.findall(text(path)))).body:  # whole files would take long
            if isinstance(node, ast.Import | ast.ImportFrom):
                prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
                for alias in node.names:
                    package, *parts = (prefix + alias.name).split(".")
                    if package == "tests":
                        yield path, parts


def test_nothing_imports_a_test_module() -> None:
    """Move what they share to a plain module of their folder, or to tests/support."""
    found = [
        f"{path}: {'.'.join(parts)}"
        for path, parts in imports_from_tests()
        if any(part.startswith("test_") for part in parts)
        and parts[:-1] != [*path.parts[1:-1], path.stem]  # a test may run its own module in another process
    ]
    assert found == []


def test_folders_share_fixtures_only_through_support() -> None:
    found = [
        f"{path}: {'.'.join(parts)}"
        for path, parts in imports_from_tests()
        if (ROOT / "tests" / parts[0]).is_dir() and parts[0] not in {path.parts[1], "support", *HARNESSES}
    ]
    assert found == []
