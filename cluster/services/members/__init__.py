"""The cluster's nodes: membership, command versions and key rotation."""
