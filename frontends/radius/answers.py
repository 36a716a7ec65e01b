"""The possible answers to a request, and the attributes of each. `because` is the reason, one word for the log.

Three attributes are added when the packet is made: State in `server.py`, Message-Authenticator and Proxy-State in
`packets.py`.
"""

from collections.abc import Iterable
from dataclasses import dataclass, field

from frontends.radius.attempt import RadiusAttempt
from frontends.radius.configuration import RadiusClient
from frontends.radius.merging import (
    added_up,
    find_disputed_labels,
    find_replaced_labels,
    merge_attributes,
    with_upstream,
)
from frontends.radius.packets import Attribute, Type, attribute_bytes, attributes_of
from frontends.radius.state import Progress, Unusable
from frontends.sign_in import steps

GROUP_SEPARATOR = ";"  # between the names of a user's groups
_UNBROKEN = str.maketrans("\u00a0\u2007\u202f\u2010\u2011", "   --")  # as in the configuration


@dataclass(frozen=True, slots=True)
class Accepted:
    """An Access-Accept. `replaced` and `disputed` name attributes for the log; see the functions in `merging`.

    `user` is the name in the cluster, if the client takes disconnects.
    """

    attributes: tuple[Attribute, ...] = ()
    because: str = "decided"
    replaced: frozenset[str] = frozenset()
    disputed: frozenset[str] = frozenset()
    user: str = ""


@dataclass(frozen=True, slots=True)
class Rejected:
    """An Access-Reject. `why` tells the log at which step the cluster has decided, or why a State was refused."""

    because: str
    attributes: tuple[Attribute, ...] = ()
    why: str = field(default="", compare=False)


@dataclass(frozen=True, slots=True)
class Challenged:
    """An Access-Challenge. `attributes` hold the prompt, and `state` is the value of the State attribute."""

    attributes: tuple[Attribute, ...]
    state: bytes
    because: str


Answer = Accepted | Rejected | Challenged


def accept(
    attempt: RadiusAttempt, progress: Progress, because: str, further: tuple[Attribute, ...] = ()
) -> Accepted | Rejected:
    """Accept with the attributes of the user's groups, then the client's, then the upstream server's.

    `further` has attributes that this sign-in needs. If they don't all fit, the user is rejected, because the missing
    attribute may be the one that limits their access.
    """
    client = attempt.client
    upstream = tuple(attributes_of(progress.attributes))
    groups = _attributes_of_groups(client, progress.group)
    ours = merge_attributes(groups[0] if len(groups) == 1 else added_up(groups), client.attributes)
    attributes = with_upstream(ours, upstream)
    unclear = find_disputed_labels(groups) | find_disputed_labels([ours, attributes[len(ours) :]])
    attributes += further
    if len(attribute_bytes(attributes)) > attempt.request.answer_bytes_max:
        return Rejected("too_many_attributes")
    user = (progress.user or attempt.user) if client.disconnect_servers and because != "unavailable" else ""
    return Accepted(attributes, because, find_replaced_labels(upstream, attributes), unclear, user)


def groups_of(accepted: steps.Answer) -> str:
    """Join the names of the user's groups, for `Progress.group`."""
    return f"{GROUP_SEPARATOR} ".join(filter(None, (accepted.group, accepted.further_groups)))


def _attributes_of_groups(client: RadiusClient, names: str) -> list[tuple[Attribute, ...]]:
    """The attributes of each group in a text such as `staff; administrators`."""

    def attributes_of_group(name: str) -> tuple[Attribute, ...] | None:
        return next(
            (
                client.groups[each]
                for each in (name, name.casefold(), name.translate(_UNBROKEN).casefold())
                if each in client.groups
            ),
            None,
        )

    if (whole := attributes_of_group(names)) is not None:
        return [whole]
    return [*filter(None, (attributes_of_group(name.strip()) for name in names.split(GROUP_SEPARATOR)))]


def ask(prompt: str, state: bytes, because: str, *, is_secret: bool) -> Challenged:
    """Prompt for a code or a PIN. A gateway may echo the input unless it `is_secret` (RFC 2869, section 5.10)."""
    echo = (0 if is_secret else 1).to_bytes(4, "big")
    return Challenged(((int(Type.REPLY_MESSAGE), prompt.encode()), (int(Type.PROMPT), echo)), state, because)


def state_refused(cause: Unusable) -> Rejected:
    return Rejected("state_refused", why=cause.value)


def pass_on(upstream: Iterable[Attribute], state: bytes) -> Challenged:
    """Pass an upstream server's challenge on, with this server's State instead of the upstream server's."""
    return Challenged(tuple(each for each in upstream if each[0] != Type.STATE), state, "upstream")
