"""No type has the union for which msgspec frees a compiled pattern as if it were a type, and then crashes."""

import msgspec
import pytest
from msgspec import inspect

from connectors.sms.options import SmppOptions
from frontends.password.options import LdapOptions
from frontends.site import schema


def types_in(node, seen):
    if isinstance(node, tuple):
        for each in node:
            yield from types_in(each, seen)
    elif isinstance(node, inspect.Type | inspect.Field) and id(node) not in seen:
        seen.add(id(node))
        yield node
        yield from types_in(msgspec.structs.astuple(node), seen)


def test_no_union_has_both_a_pattern_and_a_collection():
    options = [*schema.TABLES.values(), *schema.APPLICATIONS.values(), LdapOptions]
    assert [
        union
        for union in types_in(inspect.multi_type_info(options), set())
        if isinstance(union, inspect.UnionType)
        and any(getattr(each, "pattern", None) for each in union.types)
        and any(isinstance(each, inspect.CollectionType | inspect.TupleType | inspect.DictType) for each in union.types)
    ] == []


@pytest.mark.parametrize(
    ("kind", "option", "others"),
    [
        (LdapOptions, "name_attribute", {"servers": ["a"]}),
        (SmppOptions, "host", {"system_id": "a", "password": "file:a"}),
    ],
)
def test_a_single_value_is_checked_like_those_in_a_list(kind, option, others):
    msgspec.convert(others | {option: "cn"}, kind)
    for value in ("cn)(x", ["cn)(x"]):
        with pytest.raises(msgspec.ValidationError, match=option):
            msgspec.convert(others | {option: value}, kind)
