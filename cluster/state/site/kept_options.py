"""The options of a web application that the console can't change, and that stay when it changes the others.

They are no fields of `Details`, because that is part of a released command. Their lines are copied instead.
"""

import re
from typing import Final

SINGLE_SIGN_ON: Final = b"single_sign_on = true\n"
_OF_SESSIONS: Final = ("single_sign_on", "session_lifetime_s", "slo_url", "backchannel_logout_uri")
NAMES: Final = ("token_lifetime_s", "name_id", "acs_indexes", "idp_entity_id", "attributes", *_OF_SESSIONS)
NEW_TOKEN_LIFETIME_S: Final = 3600
_LINE: Final = re.compile(
    rf'^(?:{"|".join(NAMES)})(?:\.[a-z_]+)? = (?:[0-9]+|true|"[^"\n]*"|\[[0-9, \n]*\])$'.encode(), re.MULTILINE
)


def lines_in(table: bytes) -> bytes:
    """The lines of these options. An application that has one in another spelling is not editable."""
    return b"".join(each + b"\n" for each in _LINE.findall(table))
