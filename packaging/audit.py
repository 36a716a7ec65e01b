"""Checks the pinned libraries against the advisories in the OSV database. `make audit` runs this.

Exit codes: 0 if no library is affected; 1 if one is; 3 if the answer is unknown for any library.
"""

import argparse
import re
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Final

import httpx
import msgspec

Pin = tuple[str, str]  # a library's name and version

# An empty answer means that there is no advisory. This release has some, so it shows whether to believe that.
KNOWN_AFFECTED: Final = ("jinja2", "2.10")


class Advisory(msgspec.Struct):
    id: str
    summary: str = ""
    withdrawn: str | None = None


class Release(msgspec.Struct, forbid_unknown_fields=True):
    vulns: list[Advisory] = []
    next_page_token: str = ""


def advisories_of(database: httpx.Client, pin: Pin) -> list[Advisory] | str:
    """The advisories in effect, or the reason why they are unknown."""
    try:
        answer = database.post("/v1/query", json={"package": {"ecosystem": "PyPI", "name": pin[0]}, "version": pin[1]})
        if not answer.is_success:
            return f"HTTP {answer.status_code}"
        release = msgspec.json.decode(answer.content, type=Release)
    except httpx.HTTPError as error:
        return str(error) or type(error).__name__
    except msgspec.DecodeError:
        return "the answer has no list of advisories"
    found = [each for each in release.vulns if not each.withdrawn]
    return "the answer is incomplete" if release.next_page_token and not found else found


def audit(database: httpx.Client, pins: list[Pin]) -> tuple[int, list[str]]:
    """The exit code, and the lines to print."""
    control = advisories_of(database, KNOWN_AFFECTED) or "it leaves out known advisories"
    if isinstance(control, str):
        return 3, [
            f"No library was checked: can't get advisories from {database.base_url.host} ({control}).",
            "Run this again on a machine that can reach it.",
        ]
    with ThreadPoolExecutor(8) as pool:
        answers = dict(zip(map(" ".join, pins), pool.map(partial(advisories_of, database), pins), strict=True))
    unknown = [f"{pin}: not checked ({answer})" for pin, answer in answers.items() if isinstance(answer, str)]
    found = [
        f"{pin}: {each.id} {each.summary}"
        for pin, answer in answers.items()
        if not isinstance(answer, str)
        for each in answer
    ]
    summary = f"Checked {len(pins) - len(unknown)} of {len(pins)} libraries. Advisories: {len(found)}."
    return (1 if found else 3 if unknown else 0), [*found, *unknown, summary]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("requirements", nargs="+", type=Path)
    parser.add_argument("--database", default="https://api.osv.dev")
    given = parser.parse_args()
    text = "\n".join(each.read_text() for each in given.requirements)
    pins = sorted(set(re.findall(r"^([\w.-]+)(?:\[.*?\])?==([^\s;]+)", text, re.MULTILINE)))
    if not pins:
        parser.error("these files pin no library")
    trusted = ssl.create_default_context()
    with httpx.Client(base_url=given.database, verify=trusted, timeout=20, follow_redirects=True) as database:
        code, lines = audit(database, pins)
    sys.stdout.write("\n".join(lines) + "\n")
    return code


if __name__ == "__main__":
    sys.exit(main())
