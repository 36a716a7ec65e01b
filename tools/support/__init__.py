"""`watchword support-bundle`."""
