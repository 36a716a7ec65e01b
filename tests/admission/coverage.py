"""Compares what a history has drawn with the calls in the descriptors, and with the commands of the program."""

import pkgutil
from importlib import import_module

import watchword.v1
from tests.admission.excuses import list_excused_calls, list_excused_commands
from tests.admission.site import Site
from tests.released.describe import each_command


def list_calls() -> set[str]:
    names = [module.name for module in pkgutil.iter_modules(watchword.v1.__path__) if module.name.endswith("_pb2")]
    files = [import_module(f"watchword.v1.{name}").DESCRIPTOR for name in names]
    services = [service for file in files for service in file.services_by_name.values()]
    return {f"{service.name}/{method.name}" for service in services for method in service.methods}


def list_commands() -> set[str]:
    return {words for words, _ in each_command()}


def find_missing(site: Site) -> list[str]:
    """The calls and commands that have never succeeded at this site, and have no excuse."""
    calls = {name.rpartition(".")[2] for name in site.calls_seen}
    commands = {" ".join(words[:length]) for words in site.commands_seen for length in range(1, 4)}
    missing_calls = list_calls() - calls - set(list_excused_calls())
    return sorted(missing_calls | list_commands() - commands - set(list_excused_commands()))
