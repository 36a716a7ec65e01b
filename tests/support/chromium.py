"""Debian's Chromium, driven by Playwright."""

import shlex
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from playwright.sync_api import Browser, sync_playwright

from tests.support.debian_packages import packages, program


def chromium_program() -> str:
    """The path of Chromium. Afterward, Playwright can start as well."""
    path = program("chromium-headless-shell", "chromium-headless-shell")
    packages("libatomic1")  # for Playwright's own copy of Node.js
    return path


@contextmanager
def chromium(*arguments: str, within: Sequence[str] = (), is_complete: bool = False) -> Iterator[Browser]:
    """`within` is a command that runs the browser, such as `nsenter` with its options.

    `is_complete`: the whole browser instead of its headless shell, which doesn't fetch a passkey's related origins.
    """
    shell = chromium_program()
    binary = program("chromium", "chromium") if is_complete else shell
    command = [sys.executable, "-IS", str(Path(__file__).with_name("steady_network.py")), binary]
    with TemporaryDirectory() as folder, sync_playwright() as playwright:
        path = Path(folder, "chromium")
        path.write_text(f'#!/bin/sh\nexec {shlex.join([*within, *command])} "$@"\n')
        path.chmod(0o700)
        with playwright.chromium.launch(executable_path=path, args=arguments) as browser:
            yield browser
