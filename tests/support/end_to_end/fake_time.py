"""A wrong clock for one process, by libfaketime."""

import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from hashlib import sha256
from pathlib import Path

import pytest

from tests.parts import needs
from tests.support.debian_packages import packages
from tests.support.kept_files import kept_path
from tests.warm_start import ADDRESS, LIKE, likeness

ROOT = Path(__file__).resolve().parents[3]
SEMAPHORE_DEADLINES = Path(__file__).with_name("semaphore_deadlines.c")


def faketime(offset: str) -> dict[str, str]:
    """The environment in which a process has another wall clock; its monotonic clock stays right."""
    import libfaketime

    needs("libfaketime, which not every platform has")
    library = next(Path(libfaketime.__file__).parent.rglob("libfaketime.so*"), None)
    if library is None:
        pytest.skip("the package libfaketime has no library for it")
    preloaded = f"{library}:{_build_semaphore_deadlines()}"
    return {"LD_PRELOAD": preloaded, "FAKETIME": offset, "FAKETIME_DONT_FAKE_MONOTONIC": "1"}


def _build_semaphore_deadlines() -> Path:
    packages("gcc", "libc6-dev")
    source = SEMAPHORE_DEADLINES
    library = kept_path(f"{source.stem}-{sha256(source.read_bytes()).hexdigest()[:8]}.so")
    if not library.exists():
        unfinished = library.with_suffix(f".{os.getpid()}")
        subprocess.run(["gcc", "-shared", "-fPIC", "-O2", "-o", unfinished, source], check=True)
        unfinished.rename(library)
    return library


@contextmanager
def warm(environment: dict[str, str]) -> Iterator[dict[str, str]]:
    """Like this environment, but commands start in it as copies of a process that has the same clock."""
    everything = {**os.environ, **environment}
    if ADDRESS not in everything:
        yield environment
        return
    with tempfile.TemporaryDirectory() as directory, socket.socket(socket.AF_UNIX) as listener:
        address = f"{directory}/warm"
        listener.bind(address)
        listener.listen(64)
        with subprocess.Popen(
            [sys.executable, "-m", "tests.run"], stdin=listener, env=everything, cwd=ROOT
        ) as original:
            try:
                yield {**environment, ADDRESS: address, LIKE: likeness(everything)}
            finally:
                original.terminate()
