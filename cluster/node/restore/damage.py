"""The damage that a restore gets past with a warning, and that fails every test of its source. It is pure."""

from collections.abc import Iterator

from cluster.node.restore.state_copy import RecoveredState


def describe_damage(recovered: RecoveredState) -> Iterator[str]:
    if skipped := recovered.passed_over:
        yield (
            f"a copy was skipped{count_rest(skipped)}: {skipped[0]}; check the storage and the keys, and replace"
            " damaged files or move them elsewhere"
        )
    if hiding := recovered.hiding:
        yield (
            f"later changes are missing, because files of this cluster were renamed: {hiding[0]}{count_rest(hiding)};"
            " find out what has renamed them, and bring them back under their own names"
        )


def count_rest(items: tuple[str, ...]) -> str:
    return f" (and {len(items) - 1:,} more)" if len(items) > 1 else ""
