"""Settings for all tests: in continuous integration, a skipped test fails.

Otherwise a promise could stay untested without notice. A skip stays a skip if its reason begins with "machine:": then
this machine lacks something that a test can't install, such as a kernel module.

Set WATCHWORD_SKIPS=fail on a machine that has root, FUSE and loop devices. Then these skips fail as well, as they
always do in `make test`.
"""

import gc
import logging
import os
import ssl
import sys
from collections.abc import Generator, Iterator
from functools import lru_cache

import pytest
from cryptography.hazmat.primitives import serialization
from hypothesis import HealthCheck, settings

import tools  # noqa: F401 - it configures gRPC as for the server, whose code runs in this process
from tests.parts import is_quick_part
from watchword.transport.choice import mark_as_own_process

MACHINE = "machine:"
SKIPS = "WATCHWORD_SKIPS"

# `make test-install` runs these, by naming their folder.
collect_ignore = ["install"]

pytest.register_assert_rewrite("tests.support")

# As in `watchword` itself. With the default, tests that make many objects spend much time on collections.
gc.set_threshold(20_000)
mark_as_own_process()  # tests/support/client/transports.py changes this for some folders
sys.modules.setdefault("sniffio", None)  # otherwise httpx searches the disk for it with each request

# Tests don't measure speed. Hypothesis would, outside CI, and fail on a busy machine or while it fills its caches.
settings.register_profile("untimed", settings(), deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("untimed")


@pytest.fixture(autouse=True, scope="session")
def cheap_configurations() -> Iterator[None]:
    """Hundreds of tests load a configuration, and would spend most of their time on the same two steps.

    Each private key is therefore validated once, and the system's CA certificates are read only when one is needed.
    """
    system, load_all = ssl.get_default_verify_paths(), ssl.SSLContext.set_default_verify_paths

    def load_on_demand(context: ssl.SSLContext) -> None:
        if system.capath and ssl.get_default_verify_paths() == system:
            context.load_verify_locations(capath=system.capath)
        else:
            load_all(context)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ssl.SSLContext, "set_default_verify_paths", load_on_demand)
        patch.setattr(serialization, "load_pem_private_key", lru_cache(serialization.load_pem_private_key))
        yield


@pytest.fixture(autouse=True)
def own_logs() -> Iterator[None]:
    """A program that ran inside a test has sent the standard logs to its own output, which is closed by now."""
    yield
    root = logging.getLogger()
    root.handlers[:] = [each for each in root.handlers if type(each).__name__ != "StandardLogs"]


@pytest.fixture(autouse=True, scope="module")
def own_garbage() -> Iterator[None]:
    """Otherwise each collection would search what all earlier files of tests have left, which takes up to a second."""
    yield
    gc.collect()
    gc.freeze()


def is_continuous_integration() -> bool:
    return os.environ.get("CI", "").lower() in {"1", "true"}


def is_whole_machine() -> bool:
    """Whether WATCHWORD_SKIPS says that this machine has everything that any test needs."""
    return os.environ.get(SKIPS) == "fail"


def skip_reason(report: pytest.TestReport | pytest.CollectReport) -> str | None:
    """The reason of a skipped test; None if the test was not skipped, or failed as expected."""
    if not report.skipped or hasattr(report, "wasxfail"):
        return None
    reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else str(report.longrepr)
    return reason.removeprefix("Skipped: ")


def fail_unless_excused(report: pytest.TestReport | pytest.CollectReport) -> None:
    """Turns a skip into a failure, unless the module's rules allow it."""
    reason = skip_reason(report)
    if reason is None:
        return
    if not (is_whole_machine() or is_quick_part()) and (reason.startswith(MACHINE) or not is_continuous_integration()):
        return
    report.outcome = "failed"
    report.longrepr = f"this test must not be skipped here: {reason}"


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    fail_unless_excused(report)
    return report


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report() -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    report = yield
    fail_unless_excused(report)
    return report
