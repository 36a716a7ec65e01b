"""Logs at command version 15 that notice the checks of version 16 for sign-ins."""

from cluster.state.core.records import Role
from cluster.state.rules.commands import BindGroups, ReportGroups
from cluster.state.rules.records import Action, BoundGroup, GroupReport, Rule
from cluster.state.sessions.commands import OpenByCode
from cluster.state.tokens.commands import ConfirmToken, DisableToken, ResyncToken
from tests.support.state.accounts import CLIENTS, PORTAL
from tests.support.state.fixtures import hotp
from tests.support.state.skipping import SHARED_CODE, SHARING_SECRETS, lose_token, skip_codes


def a_recovery_has_skipped_many_codes(site):
    site.add_user("anna")
    site.add_user("ben")
    active = site.add_hotp("anna")
    pending = site.add_hotp("ben", b"ben".ljust(20), pending=True)
    skip_codes(site, 500, active, pending)
    site.log = None
    site.run(OpenByCode("anna", hotp(0)), client=PORTAL)
    site.verify("anna", hotp(200))
    site.run(ResyncToken(active, hotp(1), hotp(2)))
    site.run(ConfirmToken(pending, hotp(0, b"ben".ljust(20))))


def a_token_is_added_again_after_a_recovery(site):
    site.add_user("anna")
    lose_token(site, 4, 20)
    site.log = None
    site.add_hotp("anna")
    site.verify("anna", hotp(5))


def one_name_fails_often(site):
    for _ in range(6):
        site.run(OpenByCode("nobody", "000000"), client=PORTAL)


def two_tokens_show_one_code(site):
    site.add_user("anna")
    site.ok(DisableToken(site.add_hotp("anna", SHARING_SECRETS[0])))
    site.add_hotp("anna", SHARING_SECRETS[1])
    site.verify("anna", SHARED_CODE)


def a_denied_group_has_a_member_from_an_unknown_domain(site):
    lease = ("directory", site.network.epochs["directory"])
    site.user("anna")
    site.ok(ReportGroups(*lease, (GroupReport("leavers", exists=True),)), client=CLIENTS[Role.CONNECTOR])
    site.set_rule(Rule("Denied", groups=("directory:leavers",), action=Action.DENY))
    bound = BoundGroup("leavers", "1", foreign=("S-1-5-21-1-2-3-4",))
    site.ok(BindGroups(*lease, (bound,)), client=CLIENTS[Role.CONNECTOR])
    site.verify("anna", site.code("anna"))


SCENARIOS = (
    a_recovery_has_skipped_many_codes,
    a_token_is_added_again_after_a_recovery,
    one_name_fails_often,
    two_tokens_show_one_code,
    a_denied_group_has_a_member_from_an_unknown_domain,
)
