"""The table of methods agrees with the API and the state, and each released spelling is accepted everywhere."""

import msgspec
import pytest
import typer
from typer.testing import CliRunner

from cluster.services.rules.rule_file import rules_in
from cluster.state.rules import records as rules
from cluster.state.users.fields import Method
from connectors.directory import options as directory
from connectors.imports.users import fields as imported
from frontends.console import rule_texts
from frontends.options import MethodNames
from frontends.web.method_labels import LABELS
from tools.users.detail_options import AllowOption, MethodOption, details_of
from watchword import methods
from watchword.v1 import authentication_pb2, people_pb2

DEFAULTS = {
    "CODE": "code token oath-token",
    "PHONE_CALL": "call phone-call",
    "TEXT_MESSAGE": "text text-message",
    "APP": "app",
    "PASSKEY": "passkey",
}
RELEASED = DEFAULTS | {"RECOVERY_CODE": "recovery-code recovery_code", "BYPASS": "bypass"}


def test_the_table_agrees_with_the_enums_and_the_labels() -> None:
    proofs = {each.name.removeprefix("PROOF_") for each in authentication_pb2.Proof.DESCRIPTOR.values}
    assert proofs - {"UNSPECIFIED", "LINK"} == {each.name for each in rules.METHODS} == set(LABELS) == methods.ALL
    values = {"OATH_TOKEN" if each == "CODE" else each: value for each, value in methods.API_VALUES.items()}
    assert values == {name.removeprefix("METHOD_"): value for name, value in people_pb2.Method.items() if value}
    assert values == {each.name: each.value for each in Method if each}


@pytest.mark.parametrize("method", RELEASED)
def test_rules_and_applications_accept_each_spelling(method: str) -> None:
    for spelling in RELEASED[method].split():
        file = f'[[rules]]\nname = "one"\nmethods = ["{spelling}"]\n'.encode()
        assert [each.name for each in rules_in(file)[0].methods] == [method]
        assert rule_texts.rules_in(file)[0]["methods"] == RELEASED[method].split()[:1]
        assert methods.methods_of(msgspec.convert([spelling], MethodNames)) == {method}


@pytest.mark.parametrize("wanted", DEFAULTS)
def test_a_default_method_is_accepted_in_each_spelling(wanted: str) -> None:
    program, value = typer.Typer(rich_markup_mode=None), methods.API_VALUES[wanted]

    @program.command()
    def show(method: MethodOption = None, allow: AllowOption = None) -> None:
        typer.echo(details_of({}, method, allow, None, None)[0].method)

    for spelling in DEFAULTS[wanted].split():
        assert CliRunner().invoke(program, ["--method", spelling, "--allow", spelling]).output == f"{value}\n"
        assert imported._method(spelling) == value
        assert wanted == "PASSKEY" or msgspec.convert(spelling, directory.Method) == spelling
    assert CliRunner().invoke(program, ["--method", "bypass"]).exit_code == 2
