"""The layout of a cluster in containers."""

from pathlib import Path

from agent.machine.container import Layout, peers_in

PEERS = peers_in("a.example, b.example,c.example:7400")
LAYOUT = Layout(PEERS, PEERS[0], Path("data"), Path("runtime"), None)
