"""Errors that several front ends share. Each message is one line."""

from connectors.errors import ConfigurationError as ConfigurationError  # noqa: PLC0414 - an explicit re-export


class NoDecision(Exception):
    """The cluster, a directory or an upstream server did not decide before the deadline."""


class BindUnanswered(NoDecision):
    """A user's password was sent to a directory server, which may have counted it, but gave no usable answer."""


class BindNotChecked(BindUnanswered):
    """A directory server has said that it could not check the password, so it has not counted it."""


class AmbiguousName(Exception):
    """Several users have the name that was typed. Trying another domain could match yet another user."""

    because = "ambiguous_name"  # for the log and the user's history


class NameOutsideDomains(AmbiguousName):
    """A directory has given an account a name that belongs to another directory, and so may be another user's."""

    because = "name_outside_domains"


class AmbiguousDomain(Exception):
    """The name's domain shares its entry in `domains` with another domain, so the name may be another user's."""


class CallEnded(NoDecision):
    """The cluster has ended the call, possibly because another sign-in of the same user has started one.

    This is not an outage, so `on_unavailable = "accept"` does not apply.
    """


class ClusterOverloaded(NoDecision):
    """The cluster is running, but has no capacity for the request. `on_unavailable = "accept"` does not apply."""
