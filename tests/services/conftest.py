"""The fixtures of the services' tests: an authority, a node without Raft, and its gRPC server."""

from tests.support.services.fixtures import authority, node, server

__all__ = ["authority", "node", "server"]  # fixtures
