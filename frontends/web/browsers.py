"""Reads the User-Agent header."""

from typing import Final

SYSTEMS: Final = {
    "iPhone": "iPhone",
    "iPad": "iPad",
    "Android": "Android",
    "CrOS": "Chromebook",
    "Windows": "Windows",
    "Macintosh": "Mac",
    "Linux": "Linux",
}
# Most browsers also name those that follow them here.
BROWSERS: Final = {
    "Edg": "Edge",
    "Firefox": "Firefox",
    "FxiOS": "Firefox",
    "Chrome": "Chrome",
    "CriOS": "Chrome",
    "Safari": "Safari",
}


def system_of(agent: str) -> str:
    """Name the browser's operating system, or return an empty string. This is the default name of a new device."""
    return next((name for word, name in SYSTEMS.items() if word in agent), "")


def is_phone(agent: str) -> bool:
    """Whether the browser runs on a phone or a tablet, which can't scan a QR code on its own screen."""
    return system_of(agent) in {"iPhone", "iPad", "Android"}


def browser_name(agent: str) -> str:
    """Describe a browser for the list of remembered ones, such as "Firefox (Windows)". The result may be empty."""
    name = next((name for word, name in BROWSERS.items() if word in agent), "")
    system = system_of(agent)
    return f"{name} ({system})" if name and system else name or system
