"""The installed machine: its paths, units, keys and profiles. The agent and the commands both use these modules."""
