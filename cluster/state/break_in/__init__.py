"""The record of a break-in, what it has exposed, and how that is replaced."""
