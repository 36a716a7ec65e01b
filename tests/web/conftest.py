"""Makes the fake nodes of the client's tests available here."""

from tests.support.client.fake_cluster import authority, fake_cluster

__all__ = ["authority", "fake_cluster"]
