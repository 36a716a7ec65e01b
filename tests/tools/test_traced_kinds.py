"""`tools/audit/tracing.py` follows what the kinds of events declare."""

import ast
import inspect

from cluster.state.core.event_kinds import EVENT_KINDS, Tracing
from tools.audit import tracing

NEED_NO_STEP = {Tracing.GRANTS_NOTHING, Tracing.ONLY_LISTED, Tracing.BY_FIELDS}
NODES = list(ast.walk(ast.parse(inspect.getsource(tracing))))


def test_the_trace_names_each_kind_that_declares_a_step_of_its_own():
    named = {node.value for node in NODES if isinstance(node, ast.Constant)}.intersection(EVENT_KINDS)
    assert {name for name, kind in EVENT_KINDS.items() if kind.tracing is Tracing.BY_NAME} <= named
    assert [name for name in named if EVENT_KINDS[name].tracing in NEED_NO_STEP] == []


def test_the_trace_follows_everything_else_that_a_kind_can_declare():
    used = {node.attr for node in NODES if isinstance(node, ast.Attribute)}
    assert {member for member in Tracing if member.name not in used} == {*NEED_NO_STEP, Tracing.BY_NAME}
