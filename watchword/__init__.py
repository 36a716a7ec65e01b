"""The client library of Watchword.

    from watchword import BlockingClient, load_profile

    with BlockingClient(load_profile("shop")) as client:
        accepted = client.verify(user, passcode).accepted

- `Client` calls a cluster from asyncio, and `BlockingClient` from other programs.
- `EventFollower` follows the audit trail from node to node.
- `load_profile` reads the file that names the cluster's nodes and the client's certificate.
- `WatchwordError` is the base class of the exceptions that calls raise.
- `watchword.v1` has the messages of the contract, generated from `proto/`.

Each name is imported at its first use. Every command imports this package, and must not wait for gRPC to load.
"""

TYPE_CHECKING = False  # type checkers treat this name as true, and importing `typing` takes time

__all__ = [
    "TOKEN_TYPE_HOTP",
    "TOKEN_TYPE_TOTP",
    "AccessContext",
    "AlreadyExists",
    "BlockingClient",
    "Challenge",
    "Client",
    "CredentialsError",
    "EventFollower",
    "EventPosition",
    "FailedPrecondition",
    "InvalidArgument",
    "NoAnswerInTime",
    "NoConnection",
    "NoQuorum",
    "NotAllowed",
    "NotFound",
    "OlderIncarnation",
    "Overloaded",
    "Profile",
    "ProfileError",
    "Requirement",
    "TruthWarning",
    "Unavailable",
    "Unexpected",
    "UnsupportedRuntime",
    "Verification",
    "WatchwordError",
    "load_profile",
]

# The module that defines each name. The remaining names are in `watchword.errors`.
_MODULES = {
    "TOKEN_TYPE_HOTP": "watchword.v1.administration_pb2",
    "TOKEN_TYPE_TOTP": "watchword.v1.administration_pb2",
    "AccessContext": "watchword.access",
    "BlockingClient": "watchword.blocking",
    "Challenge": "watchword.challenge",
    "Client": "watchword.client",
    "EventFollower": "watchword.event_follower",
    "EventPosition": "watchword.event_follower",
    "Profile": "watchword.profile",
    "Requirement": "watchword.access",
    "Verification": "watchword.verification",
    "load_profile": "watchword.profile",
}

if TYPE_CHECKING:
    from watchword.access import AccessContext, Requirement
    from watchword.blocking import BlockingClient
    from watchword.challenge import Challenge
    from watchword.client import Client
    from watchword.errors import (
        AlreadyExists,
        CredentialsError,
        FailedPrecondition,
        InvalidArgument,
        NoAnswerInTime,
        NoConnection,
        NoQuorum,
        NotAllowed,
        NotFound,
        OlderIncarnation,
        Overloaded,
        ProfileError,
        TruthWarning,
        Unavailable,
        Unexpected,
        UnsupportedRuntime,
        WatchwordError,
    )
    from watchword.event_follower import EventFollower, EventPosition
    from watchword.profile import Profile, load_profile
    from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP, TOKEN_TYPE_TOTP
    from watchword.verification import Verification
else:
    # A type checker that saw this function would accept every misspelled name.
    def __getattr__(name: str) -> object:
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from importlib import import_module  # noqa: PLC0415 - only a program that uses these names needs it

        module = import_module(_MODULES.get(name, "watchword.errors"))
        value = getattr(module, name)
        globals()[name] = value
        return value


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
