"""A cluster of fake nodes, for the client as its users install it."""

from tests.support.client.fake_cluster import authority, fake_cluster

__all__ = ["authority", "fake_cluster"]
