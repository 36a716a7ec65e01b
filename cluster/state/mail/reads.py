"""Read-only queries about the outbox, for services and nodes."""

from bisect import bisect_right

from cluster.state.apply import State
from cluster.state.mail.outbox import next_in_line
from cluster.state.mail.records import MAILS, MAILS_FAILED, Mail


def list_begun_by(state: State, request_id: str, epoch: int) -> list[tuple[bytes, Mail]]:
    """Return the emails that one TakeMail has taken and that are not finished yet."""
    found = []
    for key in next_in_line(state, state.keys):
        mail = state.read(MAILS, key)
        if mail is not None and (mail.begun_by, mail.begun_epoch) == (request_id, epoch):
            found.append((key, mail))
    return found


def list_mails(
    state: State, after: bytes, limit: int, *, failed: bool
) -> tuple[list[tuple[bytes, Mail]], bytes | None]:
    """Return up to `limit` waiting or permanently failed emails, and the `after` of the next page."""
    table = MAILS_FAILED if failed else MAILS
    order = state.keys(table)
    start = bisect_right(order, after)
    page = order[start : start + limit]
    found = [(key, mail) for key in page if (mail := state.read(table, key)) is not None]
    return found, page[-1] if start + limit < len(order) else None


def count_waiting(state: State) -> int:
    return state.count(MAILS)


def count_failed(state: State) -> int:
    return state.count(MAILS_FAILED)
