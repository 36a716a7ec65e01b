"""An HAProxy that hangs is killed, and one that shows any sign of life is not."""

import asyncio
import socket
from types import SimpleNamespace

import pytest

from agent import haproxy_watchdog


async def test_only_a_listener_that_neither_answers_nor_closes_is_silent(monkeypatch):
    async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0) as closing:
        assert not await haproxy_watchdog.is_silent(f"0.0.0.0:{closing.sockets[0].getsockname()[1]}")
    monkeypatch.setattr(haproxy_watchdog, "CHECK_S", 0.05)
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        assert await haproxy_watchdog.is_silent(f"127.0.0.1:{frozen.getsockname()[1]}")


async def test_silence_counts_from_the_last_answer(monkeypatch):
    almost = [True] * (haproxy_watchdog.CHECKS_MAX - 1)
    silences, left_at_kills = [*almost * 2, False, *almost, False, *almost, True, *almost * 2], []

    async def is_silent(_listen):
        return silences.pop(0)

    monkeypatch.setattr(haproxy_watchdog, "is_silent", is_silent)
    monkeypatch.setattr(haproxy_watchdog, "CHECK_S", 0)
    plan = SimpleNamespace(listen=["0.0.0.0:443"])
    program = SimpleNamespace(plan=plan, problem="", kill=lambda _: left_at_kills.append(len(silences)))
    with pytest.raises(IndexError):
        await haproxy_watchdog.watch(lambda: program)
    assert left_at_kills == [2 * len(almost)]
