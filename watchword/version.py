"""The version of the server and of the client library, which are released together."""

__version__ = "0.12.0.dev0"
