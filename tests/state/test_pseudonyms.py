"""Events name users by keyed pseudonyms, and other things by a subject."""

import msgspec

from cluster.state.core.pseudonyms import Pseudonyms
from cluster.state.core.results import ChangeEvent, Event, Reason
from tests.support.state.fixtures import new_state, reloaded


def test_a_pseudonym_depends_on_the_name_and_the_clusters_key_and_shows_neither() -> None:
    one, other = Pseudonyms(bytes(32)), Pseudonyms(b"\1" * 32)
    assert one.pseudonym_of("alice") == one.pseudonym_of("alice") == one.digest(b"alice").hex()
    assert len({one.pseudonym_of("alice"), one.pseudonym_of("bob"), other.pseudonym_of("alice")}) == 3
    assert len(one.pseudonym_of("alice")) == 32
    assert "alice" not in one.pseudonym_of("alice")


def test_it_stays_over_a_snapshot() -> None:
    state = new_state()
    assert reloaded(state).pseudonyms.pseudonym_of("alice") == state.pseudonyms.pseudonym_of("alice")


def test_an_event_with_a_subject_leaves_the_packing_of_the_others_as_it_was() -> None:
    """Packed events go into the running digest, which nodes of two releases compare."""
    assert len(msgspec.msgpack.decode(msgspec.msgpack.encode(Event("verify", "c", "r", "u", "t", Reason.WRONG)))) == 8
    assert msgspec.msgpack.decode(msgspec.msgpack.encode(ChangeEvent("x", "c", "r", subject="s")))[-1] == "s"
