"""The options of the voice connector, each with its range. docs/site-reference.md explains them."""

from typing import Annotated, Literal

from msgspec import Meta, Struct, field

from connectors.configuration import ConnectorOptions, Secret
from connectors.languages import Language
from connectors.outgoing import TimeoutS

CallerId = Annotated[str, Meta(pattern=r"^\+?[0-9]{2,15}$|^$", description="A number, as the server wants it.")]
Country = Annotated[str, Meta(pattern=r"^[A-Z]{2}$|^001$")]
Server = Annotated[str, Meta(pattern=r"^[A-Za-z0-9.\[\]-]{1,253}(:[0-9]{1,5})?$")]
User = Annotated[str, Meta(pattern=r"^[A-Za-z0-9+._-]{0,64}$")]
Status = Annotated[int, Meta(ge=400, le=699)]


class AnswerOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[trunk.answers] What the server's SIP responses mean. Any other response means that the trunk has failed."""

    busy: tuple[Status, ...] = (486, 600, 603)
    invalid: tuple[Status, ...] = (404, 410, 484, 604)
    no_answer: tuple[Status, ...] = (408, 480, 487)


class TrunkOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[[trunk]] A PBX or a provider. The first trunk for a country is called first, and the next one if it fails."""

    server: Server
    transport: Literal["udp", "tcp", "tls"] = "udp"
    srtp: bool = False
    user: User = ""
    password: Secret | None = None
    register: bool = False
    countries: tuple[Country, ...] = ()
    lines: Annotated[int, Meta(ge=1, le=1_000)] = 30
    caller_id: CallerId = ""
    # What replaces the "+" of a number, such as "00" or "0049".
    prefix: Annotated[str, Meta(pattern=r"^[+0-9*#]{0,8}$")] = "+"
    answers: AnswerOptions = field(default_factory=AnswerOptions)
    login: Annotated[str, Meta(pattern=r"^[A-Za-z0-9+._@~*!$=/-]{0,128}$")] = ""
    from_user: User = ""
    outbound_proxy: Server | None = None
    public_address: Annotated[str, Meta(max_length=45)] = ""
    dtmf: Literal["auto", "inband", "out-of-band"] = "auto"
    session_timers: bool = False
    timeout_s: TimeoutS = 10.0
    media_networks: Annotated[tuple[Annotated[str, Meta(max_length=49)], ...], Meta(max_length=16)] = ()


class Options(ConnectorOptions, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The options at the top of the file. `address` is the local IP address for SIP and audio; routing picks a default.

    Each of the `processes` carries up to 128 calls at once (`calls.CALLS_MAX`). With `port` 0, the system chooses.
    """

    trunk: Annotated[tuple[TrunkOptions, ...], Meta(min_length=1, max_length=32)]
    address: Annotated[str, Meta(pattern=r"^[0-9a-fA-F.:]{0,45}$")] = ""
    port: Annotated[int, Meta(ge=0, le=65_500)] = 0
    rtp_ports: Annotated[str, Meta(max_length=11)] = "1024-49152"
    ca_file: str = ""
    prompts: str = ""
    language: Language = "en"
    processes: Annotated[int, Meta(ge=1, le=16)] = 1
    caller_id_by_country: dict[Country, CallerId] = field(default_factory=dict)
    caller_id_by_application: dict[str, CallerId] = field(default_factory=dict)
