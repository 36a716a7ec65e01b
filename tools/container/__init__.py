"""The entry point of the container image: one node and its agent, which find their cluster without a human."""
