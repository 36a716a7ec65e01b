"""Find the entries that several sections of a reference page repeat, so that the page can print them once."""

from collections import Counter
from collections.abc import Iterable, Mapping

Entries = Mapping[str, str]
"""The text of each option or event in a section, by its name."""


def find_shared(sections: Iterable[Entries], sections_min: int) -> dict[str, str]:
    """Return the entries that are identical in at least `sections_min` sections, sorted by name.

    Sections refer to a shared entry by its name alone. If a name has several texts, only the most frequent one is
    therefore shared, and the others stay in their sections.
    """
    counts = Counter(entry for section in sections for entry in section.items())
    shared: dict[str, str] = {}
    for (name, text), count in counts.most_common():
        if count >= sections_min:
            shared.setdefault(name, text)
    return dict(sorted(shared.items()))


def split_shared(section: Entries, shared: Entries) -> tuple[list[str], str]:
    """Return the texts that the section must print itself, and the names of its shared entries as Markdown."""
    own_texts = []
    shared_names = []
    for name, text in section.items():
        if shared.get(name) == text:
            shared_names.append(f"`{name}`")
        else:
            own_texts.append(text)
    return own_texts, ", ".join(shared_names)
