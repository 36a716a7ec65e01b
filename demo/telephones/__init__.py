"""Simulated phones for `watchword up --phones` and for tests. They use real SIP and SMPP, and need no provider."""
