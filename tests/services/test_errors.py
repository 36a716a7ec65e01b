"""The table of errors: what programs see of the first release stays as it was, and the manual has all of it."""

import ast
import re
from pathlib import Path

import pytest
from google.protobuf.message import Message
from google.rpc.error_details_pb2 import BadRequest, PreconditionFailure, ResourceInfo

from cluster.services.core.error_reference import reference
from cluster.services.core.refusals import error_of_result
from cluster.services.errors import PLACEHOLDER, CallError, ErrorKind, invalid
from cluster.state.core.results import Code, Result

ROOT = Path(__file__).parent.parent.parent

REASONS = {
    "INVALID_ARGUMENT": "INVALID_FIELD MALFORMED_MESSAGE REQUEST_ID_REUSED",
    "UNAUTHENTICATED": "NO_IDENTITY CERTIFICATE_REVOKED",
    "PERMISSION_DENIED": "NOT_ALLOWED",
    "UNAVAILABLE": "NO_QUORUM OUTCOME_UNKNOWN STOPPING OUT_OF_SERVICE CATCHING_UP BACKUP_FAILED NOT_FILLED "
    "CHANGE_PENDING CHANGED_MEANWHILE",
    "RESOURCE_EXHAUSTED": "QUEUE_FULL TOO_MANY_BACKUPS NO_ROOM TOO_MANY_CALLS ANSWERS_NOT_READ TOO_MANY_REQUEST_IDS",
    "DEADLINE_EXCEEDED": "DEADLINE_PASSED",
    "NOT_FOUND": "NO_SUCH_USER NO_SUCH_TOKEN NO_SUCH_CLIENT NO_SUCH_LEASE NO_SUCH_MAIL NO_SUCH_CONNECTOR NO_SUCH_NODE "
    "NO_INVITATION",
    "ALREADY_EXISTS": "USER_EXISTS TOKEN_EXISTS CLIENT_EXISTS NODE_EXISTS",
    "FAILED_PRECONDITION": "LIMIT_REACHED CLIENT_REVOKED LAST_OPERATOR ISSUER_ENDED CODE_NOT_ACCEPTED PIN_USED_BEFORE "
    "PINS_NOT_IN_USE USER_DISABLED CODES_REPLACED OTHER_SOURCE INVITATION_EXPIRED INVITATION_SPENT QUORUM_AT_RISK "
    "NOT_A_VOTER LEASE_HELD LEASE_LOST ROTATION_PENDING KEK_NOT_HELD KEK_IN_FORCE KEK_NOT_IN_FORCE CLUSTER_VERSION "
    "TOKEN_STATE",
    "INTERNAL": "INTERNAL",
}

# Code and field of the state's result, then the reason and the name in the details.
REFUSALS = """
NOT_FOUND connector NO_SUCH_CONNECTOR Connector
NOT_FOUND invitation NO_INVITATION Invitation
NOT_FOUND lease NO_SUCH_LEASE Lease
NOT_FOUND mail_id NO_SUCH_MAIL Mail
NOT_FOUND member_id NO_SUCH_NODE Node
NOT_FOUND name NO_SUCH_CLIENT Client
NOT_FOUND token_id NO_SUCH_TOKEN Token
NOT_FOUND user_id NO_SUCH_USER User
ALREADY_EXISTS client_address NODE_EXISTS Node
ALREADY_EXISTS member_id NODE_EXISTS Node
ALREADY_EXISTS member_name NODE_EXISTS Node
ALREADY_EXISTS name CLIENT_EXISTS Client
ALREADY_EXISTS peer_address NODE_EXISTS Node
ALREADY_EXISTS secret TOKEN_EXISTS Token
ALREADY_EXISTS user_id USER_EXISTS User
FAILED_PRECONDITION clients_max LIMIT_REACHED name
FAILED_PRECONDITION code CODE_NOT_ACCEPTED code
FAILED_PRECONDITION continuations_max LIMIT_REACHED contents
FAILED_PRECONDITION first_code CODE_NOT_ACCEPTED first_code
FAILED_PRECONDITION invitation_expired INVITATION_EXPIRED secret
FAILED_PRECONDITION invitation_spent INVITATION_SPENT secret
FAILED_PRECONDITION invitations_max LIMIT_REACHED ttl_ms
FAILED_PRECONDITION issuer ISSUER_ENDED csr
FAILED_PRECONDITION kek_in_force KEK_IN_FORCE kek_id
FAILED_PRECONDITION kek_not_held KEK_NOT_HELD kek_id
FAILED_PRECONDITION last_member QUORUM_AT_RISK node
FAILED_PRECONDITION last_operator LAST_OPERATOR name
FAILED_PRECONDITION lease_held LEASE_HELD name
FAILED_PRECONDITION lease_lost LEASE_LOST epoch
FAILED_PRECONDITION leases_max LIMIT_REACHED name
FAILED_PRECONDITION mails_max LIMIT_REACHED mail
FAILED_PRECONDITION members_max LIMIT_REACHED name
FAILED_PRECONDITION new_pin PIN_USED_BEFORE new_pin
FAILED_PRECONDITION not_a_voter NOT_A_VOTER node
FAILED_PRECONDITION oath_pin PINS_NOT_IN_USE user_id
FAILED_PRECONDITION only_voter NOT_A_VOTER node
FAILED_PRECONDITION rotation_pending ROTATION_PENDING keys
FAILED_PRECONDITION source OTHER_SOURCE user_id
FAILED_PRECONDITION source_id OTHER_SOURCE user_id
FAILED_PRECONDITION token_status TOKEN_STATE token_id
FAILED_PRECONDITION tokens_per_user LIMIT_REACHED user_id
FAILED_PRECONDITION user_state USER_DISABLED user_id
""".strip().splitlines()

# Answers to the nodes' own commands, which no client can send.
OF_NODES = {"command_version", "version_rise_held"}


def named_in(detail: Message) -> tuple[str, str]:
    """The reason, if this detail repeats it, and the name of what the error is about."""
    match detail:
        case ResourceInfo():
            assert not detail.resource_name, "it may be a person's"
            return "", detail.resource_type.removeprefix("watchword.v1.")
        case PreconditionFailure():
            return detail.violations[0].type, detail.violations[0].subject
        case BadRequest():
            return detail.field_violations[0].reason, detail.field_violations[0].field
    raise AssertionError(detail)


def test_each_reason_has_the_status_code_of_the_first_release() -> None:
    found = {(kind.value.status.name, kind.reason) for kind in ErrorKind}
    assert found >= {(status, reason) for status, reasons in REASONS.items() for reason in reasons.split()}
    assert len(found) == len({reason for _, reason in found}), "a reason has one status code"


@pytest.mark.parametrize("line", REFUSALS)
def test_the_answers_of_the_state_keep_reason_and_details(line: str) -> None:
    code, field, reason, subject = line.split()
    error = error_of_result(Result(Code[code], field=field), "vpn")
    assert error is not None
    assert (error.code.name, error.reason) == (code, reason)
    repeated, name = named_in(error.details[1])
    assert (repeated or reason, name) == (reason, subject)


def test_each_precondition_of_the_state_has_a_row() -> None:
    source = "".join(path.read_text() for path in (ROOT / "cluster" / "state").rglob("*.py"))
    named = set(re.findall(r'Refused\(Code\.FAILED_PRECONDITION, "(\w+)"', source))
    assert len(named) > 20
    assert {name.upper() for name in named - OF_NODES} <= ErrorKind.__members__.keys()


def test_each_place_in_a_text_gets_a_value() -> None:
    """Where an error is raised with a row of its own; the answers of the state give one value."""
    wrong = []
    for path in (ROOT / "cluster").rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "CallError":
                kind, *values = map(ast.unparse, node.args)
                if kind.startswith("ErrorKind."):
                    row = ErrorKind[kind.removeprefix("ErrorKind.")].value
                    if len(PLACEHOLDER.findall(row.text)) != len(values):
                        wrong.append(f"{path.name}:{node.lineno} {kind}")
    assert wrong == []


def test_an_error_says_what_is_wrong_and_then_what_to_do() -> None:
    error = CallError(ErrorKind.KEK_NOT_HELD, "{b1}", "node-2")
    assert str(error).startswith("key-encryption key {b1} is missing on node-2; give it to every node")
    assert str(invalid("period", "must be 15 to 300")) == "period: must be 15 to 300; correct period"
    assert named_in(invalid("period", "must be 15 to 300").details[1]) == ("INVALID_FIELD", "period")


def test_the_page_is_up_to_date() -> None:
    page = ROOT / "docs" / "errors.md"
    assert page.read_text().startswith(reference()), "run: python -m tools.generate_reference"
