"""Each stream of responses either ends at a node that isn't current, or has a reason not to."""

from google.protobuf import descriptor_pool

from cluster.services.server import HEALTH_NAMES

# The table in cluster/services/DESIGN.md has the reasons.
FOLLOWED = {"Errands/Attend", "Events/Read"}
NOT_FOLLOWED = {"Authentication/VerifyStream", "Calls/Stream", "Backup/Create", "Backup/ExportTokens"}


def test_a_new_stream_needs_a_decision():
    services = [descriptor_pool.Default().FindServiceByName(name) for name in HEALTH_NAMES if name]
    streams = {
        f"{service.name}/{each.name}" for service in services for each in service.methods if each.server_streaming
    }
    assert streams == FOLLOWED | NOT_FOLLOWED
