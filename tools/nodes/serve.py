"""`watchword serve`: one node, in the foreground, until SIGTERM."""

import contextlib
import json
import os
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import NoReturn

from agent.machine.ownership import hand_over_on_exit
from agent.machine.service import check_key_source
from cluster.node.clock_wait import wait_for_clock
from cluster.node.configuration.options import LoadedConfiguration, load_configuration
from cluster.node.container import LAST_ERROR, control_file
from cluster.node.errors import (
    EXIT_CONFIGURATION,
    EXIT_DATA_REFUSED,
    EXIT_REMOVED,
    EXIT_STOPPED,
    EXIT_STORAGE_FAILED,
    EXIT_UNEXPECTED,
    NodeError,
    errno_of,
)
from cluster.node.logs import Threshold, make_logger, open_log, redirect_standard_logs
from cluster.node.node import run
from cluster.node.recovery_advice import mark_older_copy, older_copy_error
from cluster.node.service_manager import ServiceManager
from cluster.node.signals import ignore_sighup, reopen_on_reload
from cluster.node.startup import prepare
from datastore.errors import DatastoreError
from datastore.files import RealFiles
from tools.long_work import exit_if_stalled, note_progress, showing_node_progress
from tools.nodes.errors import print_node_error
from tools.output import Output, reason_of, shown_path
from watchword.errors import one_line

REASONS = {
    EXIT_STORAGE_FAILED: "storage failed",
    EXIT_CONFIGURATION: "a second process runs as this node; stop one of them, and never run a copy of a node",
    EXIT_REMOVED: "the node was removed from the cluster; to join again, use an empty directory",
}


def serve_command(
    config: Path,
    *,
    output: Output,
    accept_clock: bool = False,
    repair: bool = False,
    is_alone: bool = True,
    is_temporary: bool = False,
) -> int:
    """Run a node and return its exit code. `is_alone` is false if another command reports on it in this terminal."""
    ignore_sighup()
    try:
        configuration = load_configuration(config)
        check_key_source(configuration)
        showing = showing_node_progress(configuration.directory) if is_alone else contextlib.nullcontext()
        with hand_over_on_exit(configuration.directory), showing:
            log_file = open_log(str(configuration.log_file)) if configuration.log_file else None
            reopen_on_reload(log_file, str(configuration.log_file))
            threshold = Threshold(configuration.options.log.level)
            log = make_logger(log_file or sys.stderr, threshold, node=configuration.options.name)
            redirect_standard_logs(log)
            manager = ServiceManager.from_environment(os.environ, os.getpid())
            say = _say if log_file else lambda _: None
            wait = partial(wait_for_clock, manager=manager, log=log, say=say, on_wait=note_progress)
            with exit_if_stalled(output, EXIT_UNEXPECTED):  # with this code, systemd starts the node again
                prepared = prepare(configuration, accept_clock=accept_clock, repair=repair, wait=wait)
            if is_alone:
                _say_that_it_runs(configuration)
            code, storage_error, number = run(replace(prepared, is_temporary=is_temporary), manager, log, threshold)
            if code == EXIT_DATA_REFUSED:
                mark_older_copy(RealFiles(), configuration.directory)
    except (NodeError, DatastoreError) as error:
        _tell_systemd(str(error), errno_of(error))
        if not is_temporary:
            _tell_container(error)
        return print_node_error(error, output)
    if code == EXIT_STOPPED:
        return code
    # Printed here too: the log may be on the very disk that failed.
    reason = REASONS.get(code, "an internal error occurred")
    where = f"see {configuration.log_file or 'its log'}"
    message = f"{reason}: {storage_error}" if code == EXIT_STORAGE_FAILED and storage_error else reason
    text = f"the node stopped: {message} ({where})"
    if code == EXIT_DATA_REFUSED:
        refusal = older_copy_error(configuration.path.absolute().parent)
        text = f"the node stopped: {refusal}"
        message = refusal.problem
        where = refusal.advice
        _tell_container(refusal)
    _tell_systemd(text.removeprefix("the node stopped: "), number)
    output.write_error({"error": "STOPPED", "message": message, "advice": where, "exit_code": code}, text)
    return _exit_at_once(code)


def _tell_systemd(why: str, number: int) -> None:
    """systemd keeps the cause after the process has ended, and the agent reports it."""
    ServiceManager.from_environment(os.environ, os.getpid()).tell(f"STATUS={one_line(why)}", f"ERRNO={number}")


def _tell_container(error: NodeError | DatastoreError) -> None:
    """Leave the cause for `watchword container`, which gives it at /readyz while it waits for a repair."""
    if (file := control_file(LAST_ERROR)) is not None:
        with contextlib.suppress(OSError):
            file.write_text(json.dumps({"error": reason_of(error), "message": error.problem}))


def _say(why: str) -> None:
    """Print why a node waits that logs to a file."""
    with contextlib.suppress(OSError):
        print(f"watchword: the node waits: {why}", file=sys.stderr, flush=True)


def _say_that_it_runs(configuration: LoadedConfiguration) -> None:
    """Print a notice on a terminal, where a node that logs to a file would appear to hang."""
    if configuration.log_file and sys.stderr is not None and sys.stderr.isatty():
        log = shown_path(configuration.log_file)
        print(f"{configuration.options.name} runs until Ctrl-C; its log is {log}", file=sys.stderr)


def _exit_at_once(code: int) -> NoReturn:
    """End the process without waiting for its threads: a write to a failed disk may never return."""
    for stream in (sys.stdout, sys.stderr):
        with contextlib.suppress(OSError, AttributeError):  # a full disk, or a closed stream
            stream.flush()
    os._exit(code if code else EXIT_UNEXPECTED)
