"""Programs import what they need from `watchword` itself, and commands don't wait for that."""

import ast
import inspect
import subprocess
import sys

import pytest

import watchword
from watchword import errors

NEW_MODULES = """
import sys
before = set(sys.modules)
import watchword.version
print(*sorted(set(sys.modules) - before))
"""


def test_importing_the_package_imports_nothing_else():
    printed = subprocess.check_output([sys.executable, "-c", NEW_MODULES], text=True)
    assert printed.split() == ["watchword", "watchword.version"]


def test_a_program_gets_the_objects_that_a_type_checker_sees():
    tree = ast.parse(inspect.getsource(watchword))
    (for_type_checkers,) = [statement for statement in tree.body if isinstance(statement, ast.If)]
    declared = {}
    exec(compile(ast.Module(for_type_checkers.body, []), "declared", "exec"), {}, declared)
    assert {name: getattr(watchword, name) for name in watchword.__all__} == declared


def test_every_error_is_exported():
    defined = {name for name, _ in inspect.getmembers(errors, inspect.isclass)}
    assert defined - set(watchword.__all__) == set()


def test_completion_lists_the_names_before_their_first_use():
    printed = subprocess.check_output([sys.executable, "-c", "import watchword; print(*dir(watchword))"], text=True)
    assert set(watchword.__all__) <= set(printed.split())


def test_an_unknown_name_is_an_ordinary_import_error():
    with pytest.raises(ImportError, match="cannot import name 'Clients'"):
        exec("from watchword import Clients")
