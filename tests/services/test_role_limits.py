"""What docs/security-reference.md says that a role can't call. test_gate.py shows that the gate enforces that."""

import pytest

from cluster.services import roles
from cluster.state.core.records import Role


def methods_of(role):
    return {method.removeprefix("/watchword.v1.") for method, allowed in roles.ALLOWED.items() if role in allowed}


@pytest.mark.parametrize(
    "method",
    [
        *(f"Administration/{each}" for each in ("AddToken", "SetPin", "ImportPin", "IssueRecoveryCodes", "ShowLink")),
        *(f"Administration/{each}" for each in ("AddClient", "RevokeClient", "ApproveDevices", "DecideChange")),
        *(f"Cluster/{each}" for each in ("Invite", "RemoveMember", "RotateKeys")),
        *("Administration/SetSettings", "Backup/Create", "Backup/ExportTokens", "Console/SetUserRole"),
    ],
)
def test_only_an_operators_certificate_gets_secrets_or_changes_the_cluster(method):
    """The one exception is that an operator can also change settings in the console."""
    for_own_users = {Role.OWNER} if method.endswith(("AddToken", "IssueRecoveryCodes")) else set()
    assert roles.ALLOWED[f"/watchword.v1.{method}"] == {Role.OPERATOR} | for_own_users
    assert (f"/watchword.v1.{method}" in roles.FOR_STAFF) is (method == "Administration/SetSettings")


def test_only_staff_roles_and_connectors_read_user_records():
    reads = {f"Administration/{each}" for each in ("GetUser", "ListUsers", "ListTokens", "GetIdentity")}
    reads |= {f"Console/{each}" for each in ("FindPeople", "ExplainPerson", "ListSignIns", "GetReport")}
    reads |= {"People/CheckPeople", "Events/Read"}
    assert reads <= methods_of(Role.OPERATOR)
    readers = {role for role in Role if reads & methods_of(role)}
    assert readers == {Role.OPERATOR, Role.HELPDESK, Role.AUDITOR, Role.CONNECTOR, Role.OWNER}
    assert reads & methods_of(Role.OWNER) == {"Administration/GetUser"}  # for its own users


def test_connectors_for_phones_and_email_start_no_sign_in_and_edit_no_user():
    common = {"Administration/RenewClient", "People/GetConnector", "People/PutConnector", "Cluster/GetStatus"}
    common |= {"Cluster/GetAuthority", "Cluster/ReportHolder"}
    common |= {f"Cluster/{each}" for each in ("AcquireLease", "RenewLease", "ReleaseLease", "ListLeases")}
    common |= {"Cluster/ReportFailedServers", "Calls/Stream"}
    assert methods_of(Role.CALLER) - common == {"Errands/Attend", "Errands/Report"}
    assert methods_of(Role.MAILER) - common == {"People/TakeMail", "People/FinishMail", "People/ListMail"}


def test_only_an_operator_imports_tokens_and_needs_a_passkey_in_the_console() -> None:
    for method in ("/watchword.v1.Administration/PutTokens", "/watchword.v1.Administration/CheckTokens"):
        assert (roles.ALLOWED[method], method in roles.WITH_PASSKEY) == ({Role.OPERATOR}, True)
