"""The messages between the connector and its SIP process: one JSON document per line."""

from typing import Final

from msgspec import Struct, json

UNCONFIRMED: Final = "the server stopped answering during a call"


class Agent(Struct, frozen=True):
    """An account at a server. `user` stands in `From`, `login` is the name for the password.

    `proxy` is the host that gets all requests instead of `server`. The other fields are the trunk's options.
    """

    user: str
    server: str
    transport: str = "udp"
    login: str = ""
    password: str = ""
    srtp: bool = False
    registers: bool = False
    proxy: str = ""
    public_address: str = ""
    dtmf: str = "auto"
    session_timers: bool = False
    media_networks: tuple[str, ...] = ()


class Begin(Struct, frozen=True, tag="begin"):
    """The first command. `address` is the local address for SIP and audio; `ca_file` verifies servers over TLS.

    `ipv4_only` keeps SIP and audio off IPv6, since a trunk's public address is an IPv4 address.
    """

    address: str
    ca_file: str = ""
    port: int = 0
    rtp_ports: tuple[int, int] = (1_024, 49_152)
    ipv4_only: bool = False


class Register(Struct, frozen=True, tag="register"):
    """Register an agent with its server, and keep it registered."""

    agent: Agent


class Unregister(Struct, frozen=True, tag="unregister"):
    """Give up all registrations."""


class Dial(Struct, frozen=True, tag="dial"):
    call: int
    agent: Agent
    number: str
    caller_id: str = ""


class Play(Struct, frozen=True, tag="play"):
    """Play these files in order, replacing what is playing. Playback stops at the first key."""

    call: int
    files: tuple[str, ...]


class Press(Struct, frozen=True, tag="press"):
    call: int
    keys: str


class HangUp(Struct, frozen=True, tag="hang_up"):
    call: int


type Order = Begin | Register | Unregister | Dial | Play | Press | HangUp


class Ready(Struct, frozen=True, tag="ready"):
    """The process is ready for calls."""


class Failed(Struct, frozen=True, tag="failed"):
    """The process could not start the SIP library, and exits."""

    reason: str


class Registered(Struct, frozen=True, tag="registered"):
    """The state of an agent's registration has changed. `error` is empty if the agent is registered."""

    agent: Agent
    error: str = ""


class Dropped(Struct, frozen=True, tag="dropped"):
    """A call has heard nothing but packets from senders that are not allowed."""

    server: str
    packets: int


class Unfiltered(Struct, frozen=True, tag="unfiltered"):
    """A call ignores its keys, because its senders can't be limited."""

    server: str
    reason: str


class Taken(Struct, frozen=True, tag="taken"):
    """The server has accepted the request, and is trying to reach the phone."""

    call: int


class Ringing(Struct, frozen=True, tag="ringing"):
    call: int


class Answered(Struct, frozen=True, tag="answered"):
    call: int


class Key(Struct, frozen=True, tag="key"):
    """The user pressed a key."""

    call: int
    key: str


class Played(Struct, frozen=True, tag="played"):
    """The last file has been played to its end. This is not sent if a key has stopped the playback."""

    call: int


class Heard(Struct, frozen=True, tag="heard"):
    """Something was detected in the audio: `what` is "tritone", "beep" or "silence" (after a sound)."""

    call: int
    what: str


class Closed(Struct, frozen=True, tag="closed"):
    """The call has ended. `status` is the server's SIP status, if any. `reason` is its text, or the library's.

    After HangUp, `reason` is UNCONFIRMED if the server did not respond to it.
    """

    call: int
    status: int = 0
    reason: str = ""


type CallEvent = Taken | Ringing | Answered | Key | Played | Heard | Closed
type Event = Ready | Failed | Registered | Dropped | Unfiltered | CallEvent

orders = json.Decoder(Order)
events = json.Decoder(Event)


def line_of(message: Order | Event) -> bytes:
    return json.encode(message) + b"\n"
