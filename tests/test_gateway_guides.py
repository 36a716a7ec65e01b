"""A guide that protects one way into a product can leave another open. So each one ends by having its reader look."""

import re
from pathlib import Path

import pytest

DOCS = Path(__file__).resolve().parents[1] / "docs"
GUIDES = sorted([*DOCS.glob("gateways/*.md"), *DOCS.glob("plugins/*.md")])


@pytest.mark.parametrize("guide", GUIDES, ids=lambda guide: f"{guide.parent.name}/{guide.stem}")
def test_a_guide_ends_with_a_check_and_with_what_it_leaves_open(guide):
    last_section = re.split(r"(?m)^#{2,} ", guide.read_text())[-1]
    heading, _, text = last_section.partition("\n")
    assert heading == "Check that a password alone is refused"
    check, _, unprotected = text.partition("\nThese steps don't protect:\n\n")
    assert "password" in check, "the check must say what to enter"
    assert "must" in check, "the check must name its result"
    assert unprotected.startswith("- "), "the guide must list what it leaves open"


def test_the_guides_are_found():
    assert {"ssh-sudo.md", "adfs.md"} <= {guide.name for guide in GUIDES}
