"""A cluster of fake nodes for each test."""

from tests.support.client.fake_cluster import authority, fake_cluster

__all__ = ["authority", "fake_cluster"]  # fixtures
