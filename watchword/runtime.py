"""Refuses a call at once where gRPC would crash or hang: it needs real threads, and its own don't survive a fork."""

import gc
import os
import sys
from weakref import WeakSet

import grpc.aio

from watchword import errors

# gRPC runs a thread for as long as any channel is in memory, even a closed one.
channels: WeakSet[grpc.aio.Channel] = WeakSet()
_inherited: list[grpc.aio.Channel] = []  # they are kept, since gRPC would wait for that thread when the last one goes


def _before_fork() -> None:
    if channels:
        gc.collect()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_child=lambda: _inherited.extend(channels))


def check_process() -> None:
    """Raise an error that names the way out, unless gRPC can work in this process."""
    if _inherited:
        raise forked()
    gevent = sys.modules.get("gevent.monkey")
    if gevent is not None and gevent.is_module_patched("threading"):
        raise errors.UnsupportedRuntime(
            "gRPC does not work in a process that gevent has patched",
            advice="use real threads, such as gunicorn's --threads, or call the HTTP API",
        )


def forked() -> errors.Unavailable:
    error = errors.Unavailable(
        "a client was used before this process was forked, so gRPC does not work here",
        reason="CLOSED",
        advice="make the first call after the fork, or run gunicorn without --preload",
    )
    error.not_sent = True
    return error
