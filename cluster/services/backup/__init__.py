"""The service that streams live backups and exports."""
