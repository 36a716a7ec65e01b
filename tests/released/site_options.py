"""Prints the options of the site file as cluster/services/site/released_options.json has them.

After a release, run `python -m tests.released.site_options` with that release's code, and store the output there.
"""

import json

from msgspec import inspect

from frontends.site import schema
from frontends.site.reading import choices_of


def places(kind, place):
    """Yield each option. One with a fixed set of values is followed by `OPTION=VALUE` for each."""
    yield place
    for each in choices_of(kind):
        if isinstance(each, inspect.StructType):
            for field in each.fields:
                yield from places(field.type, f"{place}.{field.encode_name}")
        elif isinstance(each, inspect.CollectionType):
            yield from places(each.item_type, place)
        elif isinstance(each, inspect.DictType):
            yield from places(each.value_type, f"{place}.*")
        elif isinstance(each, inspect.LiteralType):
            yield from (f"{place}={value}" for value in each.values)


if __name__ == "__main__":
    tables = schema.TABLES | {f"applications.{kind}": each for kind, each in schema.APPLICATIONS.items()}
    found = {place for name, each in tables.items() for place in places(inspect.type_info(each), name)}
    print(json.dumps(sorted(found), indent=0))  # noqa: T201
