"""Runs commands under another account, such as the service account."""

from collections.abc import Sequence


def as_account(owner: tuple[int, int] | None, groups: Sequence[int] = ()) -> list[str]:
    """Return a prefix that makes a command run as this user and group, with these supplementary groups.

    `subprocess` can change the user only by forking, and gRPC's fork handlers occasionally abort the child.
    """
    if owner is None:
        return []
    further = f"--groups={','.join(map(str, groups))}" if groups else "--clear-groups"
    return ["setpriv", f"--reuid={owner[0]}", f"--regid={owner[1]}", further, "--inh-caps=-all", "--"]
