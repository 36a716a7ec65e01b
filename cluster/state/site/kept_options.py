"""The options of a web application that the console can't change, and that stay when it changes the others.

They are no fields of `Details`, because that is part of a released command. Their lines are copied instead.
"""

import re
from typing import Final

from cluster.state.core.records import Record

SINGLE_SIGN_ON: Final = b"single_sign_on = true\n"
_OF_SESSIONS: Final = ("single_sign_on", "session_lifetime_s", "slo_url", "backchannel_logout_uri")
NAMES: Final = ("token_lifetime_s", "name_id", "acs_indexes", "idp_entity_id", "attributes", *_OF_SESSIONS)
NEW_TOKEN_LIFETIME_S: Final = 3600
ATTRIBUTES: Final = ("username", "name", "email", "groups", "amr", "given_name", "family_name")  # and their defaults
_INDEX_MAX: Final = 65_535
_ATTRIBUTE_NAME: Final = re.compile(r"(?:urn:|http://|(?!.*:))[A-Za-z0-9_:/-]+(?:\.[A-Za-z0-9_:/-]+){0,12}")
_ATTRIBUTE_CHARACTERS_MAX: Final = 200
_LINE: Final = re.compile(
    rf'^(?:{"|".join(NAMES)})(?:\.[a-z_]+)? = (?:[0-9]+|true|"[^"\n]*"|\[[0-9, \n]*\])$'.encode(), re.MULTILINE
)


class SamlChoices(Record, frozen=True):
    """What the metadata of a new application has decided. The fields are named like the options."""

    name_id: str = "name"
    acs_indexes: tuple[int, ...] | None = None
    attributes: dict[str, str] = {}  # noqa: RUF012 - msgspec copies it

    def are_valid(self, urls: int) -> bool:
        names = {each: each for each in ATTRIBUTES} | self.attributes
        indexes = self.acs_indexes or ()
        return (
            self.name_id in {"name", "email", "permanent_id"}
            and len(indexes) in {0, urls}
            and all(0 <= each <= _INDEX_MAX for each in indexes)
            and len({*names.values()}) == len(names) == len(ATTRIBUTES)
            and all(
                len(each) <= _ATTRIBUTE_CHARACTERS_MAX and _ATTRIBUTE_NAME.fullmatch(each) for each in names.values()
            )
        )

    def lines(self) -> bytes:
        """Valid values need no escapes."""
        lines = [f'name_id = "{self.name_id}"\n'] * (self.name_id != "name")
        lines += [] if self.acs_indexes is None else [f"acs_indexes = {[*self.acs_indexes]}\n"]
        lines += [f'attributes.{option} = "{name}"\n' for option, name in sorted(self.attributes.items())]
        return "".join(lines).encode()


def lines_in(table: bytes) -> bytes:
    """The lines of these options. An application that has one in another spelling is not editable."""
    return b"".join(each + b"\n" for each in _LINE.findall(table))
