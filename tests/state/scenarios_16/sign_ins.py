"""Logs at command version 15 that notice the checks of version 16 for sign-ins."""

SCENARIOS = ()
