"""Debian's Chromium, driven by Playwright."""

from collections.abc import Iterator
from contextlib import contextmanager

from playwright.sync_api import Browser, sync_playwright

from tests.debian_packages import packages, program


def chromium_program() -> str:
    """The path of Chromium. Afterward, Playwright can start as well."""
    path = program("chromium-headless-shell", "chromium-headless-shell")
    packages("libatomic1")  # for Playwright's own copy of Node.js
    return path


@contextmanager
def chromium(*arguments: str) -> Iterator[Browser]:
    path = chromium_program()
    with sync_playwright() as playwright, playwright.chromium.launch(executable_path=path, args=arguments) as browser:
        yield browser
