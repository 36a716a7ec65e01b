"""The access rules that the manual recommends."""

from tests.support.radius import manual


def recipe(name: str) -> str:
    page = manual.PAGE.with_name("rules.md").read_text()
    return {each["name"]: each["text"] for each in manual.BLOCK.finditer(page)}[name]
