"""Limits of calls and texts: users, numbers, countries and pauses, also compared with a simple model."""

from collections import Counter

from hypothesis import given, settings
from hypothesis import strategies as st

from cluster.state.challenges.commands import CountryRule, SetCountries
from cluster.state.challenges.reads import outcomes
from cluster.state.challenges.records import COUNTRIES, REACHED
from cluster.state.core.results import Code, Reason
from cluster.state.users.commands import UnlockUser
from cluster.state.users.records import Method
from factors.challenge import Outcome
from tests.support.state.fixtures import OPERATOR, reloaded
from tests.support.state.phones import PHONE, Network, ready

HOUR_S = 3600


def session(number: int) -> bytes:
    return number.to_bytes(16, "big")


def call(network: Network, user_id: str, number: int, outcome: Outcome = Outcome.PRESSED) -> Reason:
    """One call in a session of its own, and why there was none."""
    begun = network.begin(user_id, session(number))
    if begun.token_id:
        network.report(begun.token_id, outcome)
    return begun.reason


def test_ignored_calls_pause_and_never_lock() -> None:
    network = ready()
    network.driver.add_totp("anna")
    for number in range(3):
        assert call(network, "anna", number, Outcome.HUNG_UP) is Reason.NONE
    assert call(network, "anna", 3) is Reason.PAUSED
    assert network.driver.verify("anna", network.driver.totp()).reason is Reason.ACCEPTED
    assert network.driver.run(UnlockUser("anna")).code is Code.OK
    assert call(network, "anna", 4) is Reason.NONE


def test_a_failed_trunk_is_not_the_users_doing() -> None:
    network = ready()
    network.person("ben")
    for number in range(5):
        assert call(network, "ben", number, Outcome.NO_LINE) is Reason.NONE


def test_a_country_closes_by_itself_if_hardly_anybody_accepts() -> None:
    network = ready(reach_denials=100, reach_number_hour=1000)
    for number in range(20):
        network.person(f"user{number}")
        assert call(network, f"user{number}", 0, Outcome.NO_ACTION) is Reason.NONE
    result = network.begin("anna")
    assert (result.reason, [event.kind for event in result.events]) == (
        Reason.COUNTRY_CLOSED,
        ["country_closed", "challenge_refused"],
    )
    country = network.driver.state.read(COUNTRIES, b"DE")
    assert country is not None
    assert country.closed_ms
    network.open("DE", home=True)
    assert network.begin("anna").reason is Reason.NONE, "a home country never closes by itself"


def test_outcomes_are_counted_by_method() -> None:
    network = ready()
    network.person("ben", Method.TEXT_MESSAGE)
    network.person("eva", Method.TEXT_MESSAGE)
    call_id = network.begin("anna").token_id
    network.pass_time(20)
    network.report(call_id, Outcome.PRESSED)
    typed = network.challenge(network.begin("ben").token_id)
    network.begin("eva")
    network.pass_time(30)
    assert network.driver.verify("ben", typed.answer).reason is Reason.ACCEPTED
    network.pass_time(15 * 60)
    network.begin("anna")
    assert [(method, outcome, each.begun) for _, method, outcome, each in outcomes(network.driver.state)] == [
        (Method.PHONE_CALL, Outcome.PRESSED, 1),
        (Method.TEXT_MESSAGE, Outcome.PRESSED, 1),
        (Method.TEXT_MESSAGE, Outcome.NO_ACTION, 1),
    ]
    assert [each.ms // 1000 for *_, each in outcomes(network.driver.state)][:2] == [20, 30]


def test_texts_that_nobody_types_count_against_their_country() -> None:
    network = ready(reach_number_hour=1000)
    for number in range(20):
        network.person(f"user{number}", Method.TEXT_MESSAGE)
        assert network.begin(f"user{number}").token_id
    network.pass_time(15 * 60)
    assert network.begin("anna").reason is Reason.COUNTRY_CLOSED


def test_calls_alone_can_be_open() -> None:
    network = ready()
    assert network.driver.run(SetCountries((CountryRule("DE", calls=True, texts=False, home=True),))).code is Code.OK
    assert network.begin("anna", method=Method.TEXT_MESSAGE).reason is Reason.COUNTRY_CLOSED
    assert network.begin("anna").reason is Reason.NONE
    assert network.driver.run(SetCountries((CountryRule("DE", calls=False, texts=False, home=False),))).code is Code.OK
    assert network.driver.state.count(COUNTRIES) == 0
    for wrong in ("de", "GERMANY", "002", ""):
        rule = CountryRule(wrong, calls=True, texts=True, home=False)
        assert network.driver.run(SetCountries((rule,)), client=OPERATOR).code is Code.INVALID_ARGUMENT


USERS = {"anna": PHONE, "ben": PHONE, "carl": "+493023125009"}


@settings(max_examples=15)
@given(st.lists(st.tuples(st.sampled_from(sorted(USERS)), st.integers(0, 1500)), max_size=30))
def test_the_limits_hold(calls: list[tuple[str, int]]) -> None:
    """Users may be called 3 times in an hour of the clock, numbers 4 times, the country 6 times."""
    network = ready(reach_user_hour=3, reach_number_hour=4, reach_country_hour=6)
    for user in ("ben", "carl"):
        network.person(user, phone=USERS[user])
    begun: Counter[tuple[int, str]] = Counter()
    for number, (user, pause_s) in enumerate(calls):
        network.driver.pass_time(pause_s)
        network.epochs.clear()
        network.driver.pass_time(10)  # the former lease ends
        network.connect(Method.PHONE_CALL)
        hour = network.driver.now_ms // (HOUR_S * 1000)
        limits = ((hour, user), 3), ((hour, USERS[user]), 4), ((hour, "DE"), 6)
        reason = call(network, user, number)
        assert (reason is Reason.LIMITED) == any(begun[key] >= most for key, most in limits), (reason, begun)
        if reason is Reason.NONE:
            begun.update(key for key, _ in limits)
        network.driver.state = reloaded(network.driver.state)
    numbers, countries, outcomes = 2, 1, 1  # that each hour counts, beside the users
    assert network.driver.state.count(REACHED) <= 2 * (len(USERS) + numbers + countries + outcomes)
