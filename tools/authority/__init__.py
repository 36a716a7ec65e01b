"""`watchword authority`: replaces the certificate authority, and takes profiles through that."""
