"""The options of the directory connector, each with its range. docs/site-reference.md explains them."""

from typing import TYPE_CHECKING, Annotated, Literal

from msgspec import Meta, Struct, field
from msgspec.structs import asdict

from connectors.configuration import ConnectorOptions, LeaseName, Secret
from connectors.languages import Language
from watchword.methods import API_VALUES, PASSKEY, spellings_of

Attribute = Annotated[str, Meta(pattern=r"^[A-Za-z][A-Za-z0-9-]{0,63}$")]
AttributeList = Annotated[tuple[Attribute, ...], Meta(max_length=16)]
Name = Annotated[str, Meta(min_length=1, max_length=1024)]
if TYPE_CHECKING:
    Method = str
else:
    Method = Literal[spellings_of(API_VALUES.keys() - {PASSKEY})]
Percentage = Annotated[str, Meta(pattern=r"^(100|[1-9]?[0-9])%$")]

DAY_S = 86_400
MOBILE = "mobile"
MOBILE_FIRST = (MOBILE, "telephoneNumber", "homePhone", "pager", "ipPhone")
DESK_PHONE_FIRST = ("telephoneNumber", "homePhone", MOBILE, "pager", "ipPhone")  # without mobile_first


class DirectoryOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[directory] The directory's servers, and the account to read it with."""

    kind: Literal["active-directory", "ldap"]
    servers: Annotated[
        tuple[Annotated[str, Meta(pattern=r"^ldaps?://[^/\s]+$")], ...], Meta(min_length=1, max_length=16)
    ]
    bind_name: Name
    password: Secret
    ca_file: str = ""
    allow_plain: bool = False
    timeout_s: Annotated[float, Meta(ge=1, le=600)] = 30.0
    page_size: Annotated[int, Meta(ge=10, le=10_000)] = 500
    base: str = ""


class AttributeOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[attributes] The directory's attributes for each value. The first attribute that is set is used.

    The default of `user_name` depends on the directory's kind, and that of `phones` on the cluster: see `phone_order`.
    """

    user_name: AttributeList = ()
    phones: AttributeList | None = None
    mail: AttributeList = ("mail",)
    language: AttributeList = ("preferredLanguage",)
    display_name: AttributeList = ("displayName", "cn")
    given_name: AttributeList = ("givenName",)
    family_name: AttributeList = ("sn",)

    @property
    def phone_attributes(self) -> tuple[str, ...]:
        """The attributes from which phone numbers are read.

        The two defaults differ only in their order, so either will do until the cluster has said which one applies.
        """
        return DESK_PHONE_FIRST if self.phones is None else self.phones

    def list_attributes_by_option(self) -> dict[str, tuple[str, ...]]:
        """The attributes to read for each option."""
        return asdict(self) | {"phones": self.phone_attributes}


class ItemOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[[items]] A selection of users from the directory, and the values that they get in the cluster."""

    name: Annotated[str, Meta(min_length=1, max_length=64)]
    groups: Annotated[tuple[Name, ...], Meta(max_length=100)] = ()
    base: str = ""
    scope: Literal["subtree", "one-level"] = "subtree"
    filter: str = ""
    enabled: bool = True
    method: Method = "code"
    pin_mode: bool = False
    language: Language | None = None
    country: Annotated[str, Meta(pattern=r"^[A-Z]{2}$")] | None = None
    group: Annotated[str, Meta(max_length=128)] = ""
    mail: bool = False


class Options(ConnectorOptions, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The options at the top of the file."""

    directory: DirectoryOptions
    items: Annotated[tuple[ItemOptions, ...], Meta(min_length=1, max_length=100)]
    attributes: AttributeOptions = field(default_factory=AttributeOptions)
    lease: LeaseName = "directory"
    interval_s: Annotated[int, Meta(ge=60, le=DAY_S)] = 300
    full_interval_s: Annotated[int, Meta(ge=60, le=7 * DAY_S)] = 3600
    departures_max: Annotated[int, Meta(ge=0)] | Percentage = 5
    remove_after_days: Annotated[int, Meta(ge=0, le=3650)] = 30
