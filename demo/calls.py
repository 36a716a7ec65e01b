"""Whether the demo can place phone calls."""

from importlib.util import find_spec
from typing import Final

WITHOUT_CALLS: Final = "Phone calls are off, because baresip-python is not installed. Text messages and the app work."


def has_calls() -> bool:
    """The SIP library is in a separate Debian package, and has no build for some processors."""
    return find_spec("baresip") is not None
