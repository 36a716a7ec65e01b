"""Off-site copies of the backups and the archive: docs/offsite.md."""
