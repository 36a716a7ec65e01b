"""The steps of replacing the certificate authority wait for all nodes, and the last one ends what a thief prepared."""

from cluster.state.clients import authority
from cluster.state.clients import reads as client_reads
from cluster.state.clients.commands import CertifyHolder, ReportHolder, StepAuthority
from cluster.state.clients.records import IssuedCertificate, IssuingKey, Step
from cluster.state.invariants import find_violations
from cluster.state.members.records import INVITATIONS, JOIN_CODES, Member
from cluster.state.restored_state import Options, Successor, reincarnate
from tests.state.members import NODE, PREFIX, invite, joined, outcome, with_code
from tests.support.state.fixtures import FRONTEND, OPERATOR, Driver, reloaded

ROOT, ISSUED = b"new root", IssuedCertificate(b"s" * 16, 1, 1 << 60)


def step(driver: Driver, to: Step, root: bytes = ROOT) -> str:
    return outcome(driver.run(StepAuthority(to, root, *([b"new certificate", b"new key"] * (to is Step.DONE)))))


def report(driver: Driver, client: str, reached: Step, *certificates: bytes) -> str:
    return outcome(driver.run(ReportHolder(ROOT, reached, certificates), client=client))


def certify(driver: Driver, client: str) -> str:
    return outcome(driver.run(CertifyHolder(ROOT, client.removeprefix(PREFIX), (b"chain",), ISSUED)))


def until_retired(driver: Driver) -> Driver:
    done = [step(driver, Step.TRUST), report(driver, NODE, Step.TRUST, b"old"), certify(driver, NODE)]
    for each in (Step.SWITCH, Step.RETIRE):
        done += [step(driver, each), report(driver, NODE, each)]
    assert set(done) == {"accepted"}
    return driver


def test_each_step_waits_for_every_node() -> None:
    driver = Driver()
    second = f"{PREFIX}node/{joined(driver, 2)}"
    assert step(driver, Step.SWITCH) == "authority_changed"
    step(driver, Step.TRUST)
    report(driver, NODE, Step.TRUST, b"old")
    assert certify(driver, NODE) == "authority_pending", "a certificate that a node would refuse"
    report(driver, second, Step.TRUST, b"old")
    assert certify(driver, NODE) == "accepted"
    assert step(driver, Step.SWITCH) == "authority_pending", "a node without a certificate is left behind"
    certify(driver, second)
    for each, following in ((Step.SWITCH, Step.RETIRE), (Step.RETIRE, Step.DONE)):
        assert [step(driver, each), report(driver, NODE, each)] == ["accepted"] * 2
        assert step(driver, following) == "authority_pending", "a node is left behind"
        report(driver, second, each)
    assert client_reads.issuing_key(driver.state).root_certificate == b"root"
    assert [step(driver, Step.DONE), step(driver, Step.TRUST)] == ["accepted"] * 2
    assert client_reads.issuing_key(reloaded(driver.state)) == IssuingKey(b"new key", b"new certificate", ROOT)
    assert (authority.replacement(driver.state).step, list(find_violations(driver.state))) == (Step.DONE, [])
    assert step(driver, Step.TRUST, b"root") == "root_certificate", "a replaced root came back"


def test_the_last_step_ends_join_codes_invitations_and_clients_without_a_new_certificate() -> None:
    driver = until_retired(with_code(1))
    invite(driver, 1)
    assert step(driver, Step.DONE) == "accepted"
    assert not driver.state.keys(JOIN_CODES), "a thief's join code gets a new certificate"
    assert not driver.state.keys(INVITATIONS)
    revoked = [client_reads.is_revoked(driver.state, each) for each in (FRONTEND, OPERATOR)]
    assert revoked == [True, False], "a client that was cut off is not revoked"


def test_another_request_drops_the_certificates_of_the_earlier_one() -> None:
    driver = Driver()
    step(driver, Step.TRUST)
    for each in (NODE, FRONTEND):
        assert [report(driver, each, Step.TRUST, b"old"), certify(driver, each)] == ["accepted"] * 2
    report(driver, FRONTEND, Step.TRUST, b"old")
    assert authority.holder_of(driver.state, "client/frontend").chains == (b"chain",)
    report(driver, FRONTEND, Step.TRUST, b"other")
    assert authority.holder_of(driver.state, "client/frontend").chains == ()
    assert report(driver, FRONTEND, Step.TRUST, b"one", b"two") == "certificates"
    assert report(driver, f"{PREFIX}node/{'9' * 32}", Step.TRUST, b"old") == "machine"


def test_a_restore_takes_an_unfinished_replacement_back_to_its_first_step() -> None:
    driver = until_retired(Driver())
    successor = Successor(2, "2c" * 16, "0b" * 16, Member("new", "a:1", "a:2"), driver.now_ms)
    assert authority.replacement(reincarnate(driver.state, successor, Options())[0]).step is Step.TRUST
    step(driver, Step.DONE)
    assert authority.replacement(reincarnate(driver.state, successor, Options())[0]).step is Step.DONE
