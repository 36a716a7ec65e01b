"""The HTTP API: calls of the gRPC contract as JSON, for scripts."""
