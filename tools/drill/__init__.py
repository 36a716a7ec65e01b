"""`watchword drill`: restores a backup to a temporary node, and signs a test user in there."""
