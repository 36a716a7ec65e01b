"""After the loss of a location: `watchword failover` at the one that is left, and `rejoin` at the other."""
