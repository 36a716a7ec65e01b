"""The security reference names a test for each "cannot", and lists what the code says it must list."""

import re
from pathlib import Path

from cluster.state.settings.declarations import DECLARATIONS
from frontends.console import manual
from tests.support.state.intruder import OWN_PROOFS

TESTS = Path(__file__).resolve().parent
PAGE = (TESTS.parent / "docs/security-reference.md").read_text(encoding="utf-8")
NAMED = re.compile(r"\btest_\w+")  # in a comment on a line of its own, which administrators don't see


def section(title, page=PAGE):
    return page.partition(f"\n## {title}\n")[2].partition("\n## ")[0]


def test_each_cannot_names_a_test():
    lists = re.findall(r"^\*\*Cannot\*\*\n((?:.+\n)+)", PAGE, re.MULTILINE)
    assert len(lists) == len(re.findall(r"\bCannot\b", PAGE)) > 0, "a list has another form, and would not be checked"
    claims = [claim for each in lists for claim in re.split(r"\n(?=- )", each)]
    assert [claim for claim in claims if not NAMED.search(claim)] == []


def test_readers_see_no_name_of_a_test():
    assert NAMED.findall(manual.page("docs/security-reference.md").html) == []


def test_each_named_test_exists():
    sources = "\n".join(path.read_text(encoding="utf-8") for path in TESTS.rglob("test_*.py"))
    defined = re.findall(r"^(?:async )?def (test_\w+)", sources, re.MULTILINE)
    assert set(NAMED.findall(PAGE)) - set(defined) == set()


def test_the_page_lists_each_role_that_is_a_proof_and_each_unsafe_setting():
    assert [role for role in OWN_PROOFS if f"`{role}`" not in section("How to read this page")] == []
    unsafe = [name for name, each in DECLARATIONS.items() if each.risk]
    listed = (TESTS.parent / "CHANGELOG.md").read_text("utf-8")
    assert [name for name in unsafe if f"`{name}`" not in listed] == []
