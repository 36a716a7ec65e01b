"""Newer calls at a node of an earlier release."""
