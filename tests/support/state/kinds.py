"""The numbers of all commands by name, such as Kind.ADD_USER, and sample values for their fields."""

import re
from enum import IntEnum

from msgspec import inspect

from cluster.state.core.commands import Barrier
from cluster.state.handlers import CURRENT

_COMMANDS = (Barrier, *(row.command for row in CURRENT.rows.values()))
Kind = IntEnum("Kind", {re.sub("(?<=.)([A-Z])", r"_\1", each.__name__).upper(): each.KIND for each in _COMMANDS})


def sample(kind):
    """Any value of a type that msgspec describes."""
    match kind:
        case inspect.StructType():
            return kind.cls(**{each.name: sample(each.type) for each in kind.fields if each.required})
        case inspect.EnumType():
            return next(iter(kind.cls))
        case inspect.UnionType():
            return sample(kind.types[0])
        case inspect.TupleType():
            return tuple(map(sample, kind.item_types))
    plain = {inspect.StrType: "", inspect.BytesType: b"", inspect.IntType: 0, inspect.BoolType: False}
    return plain.get(type(kind), ())
