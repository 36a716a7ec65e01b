"""The member of a restored cluster."""

from cluster.state.members.records import Member

MEMBER = Member("node-1", "127.0.0.1:1", "127.0.0.1:2")
