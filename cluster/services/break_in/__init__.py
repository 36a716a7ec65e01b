"""The calls for the recovery from a break-in."""
