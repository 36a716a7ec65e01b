"""Finds letters of several alphabets within one name or address."""

import re
from typing import Final

# Latin beside Greek or Cyrillic letters within a word. They look alike. So does an initial before or behind a name.
MIXED_SCRIPTS: Final = re.compile(
    "[a-zß-ɏ][Ͱ-ԯ]|[Ͱ-ԯ][a-zß-ɏ]|(?<![Ͱ-ԯ])[авекмнорстухіјѕο][._-][a-z]{2}|[a-z]{2}[._-][авекмнорстухіјѕο](?![Ͱ-ԯ])",
    re.IGNORECASE,
)
