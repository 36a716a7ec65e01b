"""Keys for the HTTP API."""
