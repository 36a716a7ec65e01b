"""Measurements of a whole cluster on one machine; see development/benchmarks.md."""
