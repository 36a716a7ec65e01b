"""The problem that a node reports when it refuses frames of its peers."""

from cluster.node.consensus.refused_frames import describe_refusals


def test_the_problem_names_peers_and_reasons() -> None:
    assert describe_refusals({}, {}) is None
    text = describe_refusals({"2" * 32: "another incarnation", "3" * 32: "too large"}, {"2" * 32: "node-2"})
    assert text is not None
    assert "node-2 (another incarnation)" in text
    assert "3" * 32 in text
