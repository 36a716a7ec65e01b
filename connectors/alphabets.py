"""Finds letters of several alphabets within one name or address."""

import re
from typing import Final

# Latin beside Greek or Cyrillic letters within a word. They look alike.
MIXED_SCRIPTS: Final = re.compile("[a-zß-ɏ][Ͱ-ԯ]|[Ͱ-ԯ][a-zß-ɏ]", re.IGNORECASE)
