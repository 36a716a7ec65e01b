"""Prints, as JSON, what programs rely on in a release: `python -P describe.py DIRECTORY`.

It reads the packages in DIRECTORY: commands with their options, messages and services of `watchword.v1`, the client
library's signatures, and the stable upper-case words of the server's answers. From 0.3.0 on, it also reads exit
codes and the names of events. Internal calls are left out, with their messages and the client's methods for them.
"""

import ast
import functools
import importlib
import inspect
import json
import pkgutil
import re
import sys
from collections.abc import Iterable, Iterator
from enum import IntEnum
from pathlib import Path
from typing import Any

REASON = re.compile(r"[A-Z][A-Z0-9]*(_[A-Z0-9]+)+")
INTERNAL = re.compile(r"(// Internal:.*\n(?: *//.*\n)*)? *(service|rpc) (\w+) ?[({]")
CLIENT = {f"watchword.{name}" for name in ("blocking", "client", "coalesce", "errors", "profile", "verification")}


@functools.cache
def each_command() -> list[tuple[str, Any]]:
    import typer

    from tools.main import application

    def walk(command: Any, words: tuple[str, ...]) -> Iterator[tuple[str, Any]]:
        if not hasattr(command, "commands"):
            yield " ".join(words), command
        for name, inner in getattr(command, "commands", {}).items():
            yield from walk(inner, (*words, name))

    return list(walk(typer.main.get_command(application()), ()))


def commands() -> dict[str, Any]:
    """By its words: each command's options, and how many arguments it needs and takes."""
    found = {}
    for words, command in each_command():
        options = {name: not each.is_flag for each in command.params if hasattr(each, "is_flag") for name in each.opts}
        arguments = [each for each in command.params if not hasattr(each, "is_flag")]
        found[words] = {"options": options, "required": sum(each.required for each in arguments)}
    return found


def internal_calls(directory: Path) -> set[str]:
    """The full names of the calls that the .proto files mark as internal."""
    found = set()
    for file in directory.glob("proto/watchword/v1/*.proto"):
        for mark, kind, name in INTERNAL.findall(file.read_text()):
            if kind == "service":
                service = name
                service_mark = mark
            elif mark or service_mark:
                found.add(f"watchword.v1.{service}.{name}")
    return found


def types_of(calls: Iterable[Any]) -> set[str]:
    """The full names of the messages and enumerations that these calls use."""
    found = set()
    waiting = [kind for call in calls for kind in (call.input_type, call.output_type)]
    while waiting:
        kind = waiting.pop()
        if kind is not None and kind.full_name not in found:
            found.add(kind.full_name)
            waiting += [field.message_type or field.enum_type for field in getattr(kind, "fields", ())]
    return found


def messages(internal: set[str]) -> dict[str, Any]:
    """Fields by number and type, enumerations, and the methods of the services."""
    modules = [each.name for each in pkgutil.iter_modules(importlib.import_module("watchword.v1").__path__)]
    files = [importlib.import_module(f"watchword.v1.{name}").DESCRIPTOR for name in modules if name.endswith("_pb2")]
    calls = [call for file in files for service in file.services_by_name.values() for call in service.methods]
    public = [call for call in calls if call.full_name not in internal]
    left_out = types_of(calls) - types_of(public)
    found: dict[str, Any] = {call.full_name: [call.input_type.full_name, call.output_type.full_name] for call in public}
    for file in files:
        waiting = list(file.message_types_by_name.values())
        while waiting:
            message = waiting.pop()
            waiting += message.nested_types
            for field in () if message.full_name in left_out else message.fields:
                kind = field.message_type or field.enum_type
                type_ = kind.full_name if kind else field.type
                found[field.full_name] = [field.number, type_, field.is_repeated]
        for enumeration in file.enum_types_by_name.values():
            if enumeration.full_name not in left_out:
                found[enumeration.full_name] = {value.name: value.number for value in enumeration.values}
    return found


def client() -> dict[str, Any]:
    """Public functions and methods of the client library, with their parameters and whether each may be left out."""
    found = {}
    for module in sorted(CLIENT):
        members = vars(importlib.import_module(module))
        for name in members.get("__all__", [name for name in members if not name.startswith("_")]):
            member = members[name]
            if getattr(member, "__module__", None) not in CLIENT:
                continue
            if inspect.isfunction(member):
                found[f"{module}.{name}"] = parameters(member)
            elif inspect.isclass(member):
                for inner, method in inspect.getmembers(member, inspect.isfunction):
                    is_internal = (method.__doc__ or "").startswith("Internal:")
                    if (not inner.startswith("_") or inner == "__init__") and not is_internal:
                        found[f"{module}.{name}.{inner}"] = parameters(method)
    return found


def parameters(function: Any) -> dict[str, bool]:
    """Each parameter by name: whether it may be left out."""
    each = inspect.signature(function).parameters.values()
    return {one.name: one.default is not one.empty for one in each if one.kind not in {one.VAR_KEYWORD}}


def reasons(directory: Path) -> list[str]:
    """The reasons in the table of errors, which release 0.1.0 lacks, and upper-case strings in the server's source."""
    nodes = (node for path in (directory / "cluster").rglob("*.py") for node in ast.walk(ast.parse(path.read_text())))
    strings = {str(node.value) for node in nodes if isinstance(node, ast.Constant)}
    has_table = (directory / "cluster" / "services" / "errors.py").exists()
    table = importlib.import_module("cluster.services.errors").ErrorKind if has_table else ()
    return sorted({*filter(REASON.fullmatch, strings), *(row.reason for row in table)})


def exit_codes() -> dict[str, Any]:
    """The named codes, the codes that each kind of error leads to, and those that the commands' help promises."""
    from cluster.node import errors as node
    from tools.output import exit_code_of

    found: dict[str, Any] = {name: code for name, code in vars(node).items() if name.startswith("EXIT_")}
    for module in (f"{each}.errors" for each in ("watchword", "datastore", "cluster.raft", "cluster.node")):
        for name, kind in inspect.getmembers(importlib.import_module(module), inspect.isclass):
            if issubclass(kind, Exception) and kind.__module__ == module:
                error = kind.__new__(kind)
                codes = exit_code_of(error), node.exit_code_of_failure(error), getattr(kind, "exit_code", None)
                found[f"{module}.{name}"] = dict(zip(("command", "running node", "starting node"), codes, strict=True))
    for words, command in each_command():
        promised = (command.help or "").partition("Exit codes:")[2].partition("\n\n")[0]
        found[words] = dict.fromkeys(re.findall(r"\b(?<!\d\.)\d+\b(?!\.\d)", promised))  # no version
    importlib.import_module("tools.restore.restore_run")  # its codes are not in the same module in every release
    found |= {kind.__name__: dict(kind.__members__) for kind in IntEnum.__subclasses__() if "Exit" in kind.__name__}
    return found


def outcomes() -> dict[str, Any]:
    from cluster.state.core import results
    from tools.generate_reference.log_meanings import MEANINGS

    kinds = results if hasattr(results, "EVENT_KINDS") else importlib.import_module("cluster.state.core.event_kinds")
    return {
        "exit codes": exit_codes(),
        "audit events": dict.fromkeys(kinds.EVENT_KINDS),
        "log events": {f"{program}: {name}": None for program, names in MEANINGS.items() for name in names},
    }


if __name__ == "__main__":
    directory = Path(sys.argv[1])
    sys.path.insert(0, str(directory))
    contract = {
        "commands": commands(),
        "messages": messages(internal_calls(directory)),
        "client": client(),
        "reasons": reasons(directory),
    }
    if (directory / "frontends/site").exists():  # from 0.3.0 on
        contract |= outcomes()
    json.dump(contract, sys.stdout)
