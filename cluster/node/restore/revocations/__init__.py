"""Keeps later revocations in force after a restore or a failover. It is pure. tools/restore/DESIGN.md explains it."""
