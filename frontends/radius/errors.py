"""Why the RADIUS server does not answer a packet. Each message is one line."""


class RadiusError(Exception):
    """The base class of the RADIUS server's errors."""


class Discarded(RadiusError):
    """A packet that must not be answered (RFC 2865, section 3).

    The message is for the log: it names the cause, and quotes nothing from the packet.
    """


class StateTooLarge(RadiusError):
    """The progress of a sign-in does not fit into the State attribute of a challenge."""
