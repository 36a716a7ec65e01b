"""Errors of the mail server that affect all emails."""

from watchword.errors import Unavailable


class MailServerUnavailable(Unavailable):
    """The mail server does not answer, is not ready, or accepts no mail from this connector.

    The advice names the option that may be wrong.
    """

    reason = "MAIL_SERVER_UNAVAILABLE"


class NoTls(MailServerUnavailable):
    """The mail server answers, but does not offer STARTTLS."""
