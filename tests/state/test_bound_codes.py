"""An LDAP application that binds again with a code that it has used locks no one out, and gains nothing."""

import json

import pytest

from cluster.state.core.codec import pack
from cluster.state.core.commands import VERSION
from cluster.state.core.records import AccessContext
from cluster.state.core.results import Code, Reason
from cluster.state.invariants import find_violations
from cluster.state.sign_in.bound_codes import CODES_KEPT
from cluster.state.sign_in.commands import Verify
from cluster.state.sign_in.records import BOUND_CODES, MAIN_FAILURES
from tests.support.state.accounts import Accounts
from tests.support.state.fixtures import FRONTEND, hotp, reloaded
from tests.support.state.site import Site, needs_of


class Office(Accounts, Site):
    def __init__(self, version=VERSION):
        super().__init__(version)
        needs = json.loads(needs_of(ldap=[])) | {"application_keys": {"ldap": ["files", "wiki"]}}
        assert Site.activate(self, needs=json.dumps(needs).encode()).code is Code.OK
        self.add_user("anna")
        self.add_hotp("anna")

    def bind(self, code, application="files"):
        return self.run(Verify("anna", code, "", application, ""), client=FRONTEND).reason

    @property
    def has_failures(self):
        return self.state.read(MAIN_FAILURES, b"anna") is not None


def test_repeated_codes_are_refused_without_a_failure():
    office, devices = Office(), [hotp(counter) for counter in range(6)]
    assert set(map(office.bind, devices)) == {Reason.ACCEPTED}
    for counter in range(6, CODES_KEPT + 8):
        assert set(map(office.bind, devices)) == {Reason.REPLAYED}
        assert not office.has_failures
        assert office.bind(hotp(counter)) is Reason.ACCEPTED
    assert len(office.state.read(BOUND_CODES, b"anna")) == CODES_KEPT
    assert list(find_violations(reloaded(office.state))) == []


def test_a_display_name_does_not_make_repetitions_count():
    office, access = Office(), AccessContext("files", "", True)
    for shown, reason in (("File server", Reason.ACCEPTED), ("Renamed", Reason.REPLAYED)):
        packed = pack(Verify("anna", hotp(0), "", shown, ""), request_id=shown, client=FRONTEND, access=access)
        assert office.entry([packed])[0][0].reason is reason
    assert not office.has_failures


@pytest.mark.parametrize(
    ("version", "first", "again"), [(7, "files", "files"), (8, "vpn", "vpn"), (8, "files", "wiki")]
)
def test_other_repetitions_count(version, first, again):
    office = Office(version)
    assert (office.bind(hotp(0), first), office.bind(hotp(0), again)) == (Reason.ACCEPTED, Reason.REPLAYED)
    assert office.has_failures, "a failure was not counted"


def test_a_repeated_code_stays_refused_when_it_becomes_valid_again():
    office = Office()
    for counter in range(20):
        assert office.bind(hotp(counter)) is Reason.ACCEPTED
    office.add_hotp("anna", b"another".ljust(20), 126_987)  # its next code happens to be the same
    assert office.bind(hotp(4)) is Reason.REPLAYED, "a repeated code was a free guess"
    assert office.bind(hotp(4), "vpn") is Reason.ACCEPTED
