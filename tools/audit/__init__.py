"""`watchword events`: searches the audit trail on the nodes or in the backups, and carries it between machines."""
