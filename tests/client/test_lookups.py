"""The lookup of host names, with a resolver that the test controls. tests/dependencies has real name servers."""

import asyncio
import os
import socket
import subprocess
import sys
import threading
from contextlib import ExitStack
from uuid import uuid4

import pytest

from agent.machine.resolver import resolver_options
from cluster.node import known_addresses
from connectors.ldap import open_connection
from connectors.outgoing import problem_of
from watchword.lookups import ADDRESSES_FILE, WITHOUT_TLS_S, Lookups, lookups

NAME, OLD, NEW = "dc1.corp.example", "127.0.0.1", "127.0.0.2"


class Resolver:
    """`answer` is an address, or the number of an error."""

    def __init__(self):
        self.answer, self.asked, self.answers = OLD, 0, threading.Event()
        self.answers.set()

    def __call__(self, *_):
        self.asked += 1
        self.answers.wait()
        if isinstance(self.answer, int):
            raise socket.gaierror(self.answer, "failed")
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (self.answer, 0))]


@pytest.fixture
def resolver(monkeypatch):
    monkeypatch.setattr(socket, "getaddrinfo", resolver := Resolver())
    yield resolver
    resolver.answers.set()


async def test_a_hanging_lookup_is_shared_and_its_late_answer_counts(resolver):
    own = Lookups()
    assert await own.resolve(NAME) == (OLD,)
    resolver.answers.clear()
    assert await asyncio.gather(*(own.resolve(NAME) for _ in range(100))) == [(OLD,)] * 100
    assert own.resolve_blocking(NAME) == own.recall(NAME) == (OLD,)
    hanging, resolver.answer = own.begin(NAME), NEW
    resolver.answers.set()
    hanging.result()
    assert (own.recall(NAME), resolver.asked) == ((NEW,), 2)


async def test_without_an_address_it_waits_and_then_blames_dns(resolver):
    resolver.answers.clear()
    with pytest.raises(socket.gaierror) as raised:
        await open_connection(f"ldap://{(name := uuid4().hex)}", ca_file=None, allow_plain=True, timeout_s=0.05)
    assert problem_of(raised.value) == f"DNS gives no answer for {name}"
    asyncio.get_running_loop().call_later(0.4, resolver.answers.set)
    assert await lookups.resolve(name) == (OLD,)


@pytest.mark.parametrize(
    ("error", "age_s", "is_kept"),
    [
        (socket.EAI_AGAIN, WITHOUT_TLS_S - 1, True),
        (socket.EAI_AGAIN, WITHOUT_TLS_S, False),
        (socket.EAI_NONAME, 0, False),
    ],
)
def test_without_tls_an_address_is_forgotten(resolver, error, age_s, is_kept):
    now = 0
    own = Lookups(lambda: now)
    own.resolve_blocking(NAME)
    resolver.answer, now = error, age_s
    own.begin(NAME).result()
    assert (own.recall(NAME), bool(own.recall(NAME, has_tls=False))) == ((OLD,), is_kept)


async def test_no_password_goes_in_the_clear_to_an_address_from_a_file(resolver, tmp_path):
    resolver.answer, name = socket.EAI_AGAIN, uuid4().hex
    (tmp_path / ADDRESSES_FILE).write_text(f'{{"{name}": ["{OLD}"]}}')
    lookups.load(tmp_path)
    assert await lookups.resolve(name) == (OLD,)
    with socket.create_server((OLD, 0)) as server, pytest.raises(socket.gaierror):
        await open_connection(f"ldap://{name}:{server.getsockname()[1]}", ca_file=None, allow_plain=True, timeout_s=9)


@pytest.mark.parametrize(
    "text", [b"", b"\xff", b"[]", b'{"a": 1}', b'{"a": [1]}', b'{"a": ["b"]}', b"[" * 9999, None], ids=range(8)
)
def test_a_damaged_file_is_ignored(tmp_path, text):
    if text is None:
        os.mkfifo(tmp_path / ADDRESSES_FILE)
    else:
        (tmp_path / ADDRESSES_FILE).write_bytes(text)
    (own := Lookups()).load(tmp_path)
    assert own.names() == []


async def test_the_file_is_written_once_that_is_possible(resolver, tmp_path, monkeypatch):
    monkeypatch.setattr(known_addresses, "CHECK_S", 0.001)
    directory, name, rounds, restarted = tmp_path / "missing", uuid4().hex, asyncio.Queue(), Lookups()
    await lookups.resolve(name)
    keeping = known_addresses.keep_addresses(directory, lambda: rounds.put_nowait(0) or {name, NEW})
    with ExitStack() as stack:
        stack.callback(asyncio.create_task(keeping).cancel)
        for number in range(6):
            await rounds.get()
            if number == 2:
                directory.mkdir()
    restarted.load(directory)
    assert (restarted.names(), restarted.recall(name)) == ([name], (resolver.answer,))


def test_only_a_lasting_failure_is_a_problem(resolver):
    now, name = 0, uuid4().hex
    watch = known_addresses.DnsWatch(lambda: now)
    for answer, later_s, is_problem in (
        (OLD, 99, False),
        (socket.EAI_AGAIN, 16, False),
        (socket.EAI_AGAIN, 16, True),
        (OLD, 1, False),
    ):
        resolver.answer, now = answer, now + later_s
        lookups.begin(name).result()
        assert bool(watch.problem([name])) == is_problem


def test_hanging_lookups_block_no_thread_pool_and_no_exit():
    program = """
import asyncio, socket, threading
from watchword.lookups import lookups
socket.getaddrinfo = lambda *_: threading.Event().wait()
async def main():
    await asyncio.gather(*(lookups.resolve(f"host{n}", 0.01) for n in range(64)), return_exceptions=True)
    await asyncio.to_thread(print, "done")
asyncio.run(main())
"""
    assert subprocess.check_output([sys.executable, "-c", program], timeout=60) == b"done\n"


TWO = "nameserver 192.0.2.4\nnameserver 192.0.2.5\n"


@pytest.mark.parametrize(
    ("file", "inherited", "expected"),
    [
        (TWO + "# options timeout:3", "", "timeout:1 attempts:5"),
        (TWO + "options rotate attempts:1", "ndots:2", "ndots:2 timeout:1 attempts:5"),
        (TWO + "options rotate timeout:3", "", ""),
        (TWO, "timeout:3", "timeout:3"),
        ("nameserver 192.0.2.4\n", "", ""),
        ("search corp.example\n", "", ""),  # the sole name server is then this machine
    ],
)
def test_the_timeout_is_shortened_unless_the_operator_has_set_one(file, inherited, expected):
    assert resolver_options(file, inherited) == expected
