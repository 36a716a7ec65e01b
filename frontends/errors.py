"""Errors that several front ends share. Each message is one line."""

from connectors.errors import ConfigurationError as ConfigurationError  # noqa: PLC0414 - an explicit re-export


class NoDecision(Exception):
    """The cluster, a directory or an upstream server did not decide before the deadline."""


class BindUnanswered(NoDecision):
    """A user's password was sent to a directory server, which may have counted it, but gave no usable answer."""


class AmbiguousName(Exception):
    """Several users have the name that was typed. Trying another domain could match yet another user."""


class AmbiguousDomain(Exception):
    """The name's domain shares its entry in `domains` with another domain, so the name may be another user's."""
