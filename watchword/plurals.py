"""Numbers with their nouns, for the messages of all packages."""


def counted(number: int, noun: str, plural: str = "") -> str:
    """Return a number with its noun, such as "1 user" or "1,200 users". `plural` is needed unless it only adds an s."""
    if number != 1:
        noun = plural or f"{noun}s"
    return f"{number:,} {noun}"
