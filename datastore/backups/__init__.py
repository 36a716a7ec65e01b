"""The files in a backup folder: their names, their listing, their records, and which of them are kept."""
