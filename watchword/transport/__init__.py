"""The two transports that carry the client's calls: gRPC's C core, and our own on h2. Not part of the client's API."""
