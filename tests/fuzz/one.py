"""Runs one target with atheris in its own process: `python -m tests.fuzz.one TARGET [libFuzzer's options]`.

Memory has two limits. libFuzzer limits the resident memory. The limit on the address space catches a single large
allocation, for example if a parser trusts the length of an array.
"""

import resource
import sys

import atheris

ADDRESS_SPACE_BYTES = 3 << 30


def main() -> None:
    name, options = sys.argv[1], sys.argv[2:]
    resource.setrlimit(resource.RLIMIT_AS, (ADDRESS_SPACE_BYTES, ADDRESS_SPACE_BYTES))
    with atheris.instrument_imports(
        include=[
            "cluster",
            "connectors",
            "datastore",
            "factors",
            "frontends",
            "h2",
            "hpack",
            "hyperframe",
            "pskc",
            "pyrad",
            "watchword",
            "tests.fuzz.targets",
        ]
    ):
        from tests.fuzz.corpus import load

        target = load(name)
    # To merge corpora, libFuzzer starts this command again in a shell.
    atheris.Setup([f"{sys.executable} -m tests.fuzz.one {name}", *options], target.fuzz_one)
    atheris.Fuzz()


if __name__ == "__main__":
    main()
