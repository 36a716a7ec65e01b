"""Numbers with their nouns, for the messages of all packages."""


def counted(number: int, noun: str, plural: str = "") -> str:
    """Such as "1 user" or "1,200 users". `plural` is needed unless it only adds an s."""
    return f"{number:,} {noun if number == 1 else plural or f'{noun}s'}"
