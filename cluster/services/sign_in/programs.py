"""Replaces what a program's request says about its application by what the program's credential says.

Apply does the same for the decision (`cluster.state.site.programs`). Here it is done for the audit trail, and for the
answers that need no log entry.
"""

from cluster.services.errors import CallError, ErrorKind
from cluster.state.apply import State
from cluster.state.core.records import AccessContext, Role
from cluster.state.site import programs
from watchword.v1.authentication_pb2 import ChangePinRequest, ClientInfo, VerifyRequest
from watchword.v1.browsers_pb2 import RequestSetupLinkRequest
from watchword.v1.challenges_pb2 import AssessRequest, BeginRequest


def overwrite_claimed_application(
    state: State,
    client: str,
    request: AssessRequest | BeginRequest | VerifyRequest | ChangePinRequest | RequestSetupLinkRequest,
) -> bool:
    """Rewrite the request if the client is a program. Returns whether it is one that has checked no password."""
    roles = state.roles_of(client)
    if Role.PROGRAM not in roles and Role.OWNER not in roles:
        return False
    claimed = request.client
    has_password = not (isinstance(request, VerifyRequest) and request.without_password)
    access = programs.access_of(state, client, AccessContext("", claimed.user_address, has_password))
    if access is None:
        raise CallError(ErrorKind.NOT_THIS_APPLICATION)
    confined = ClientInfo(
        application=access.key,
        address=claimed.user_address or claimed.address,
        application_key=access.key,
        user_address=access.user_address,
        password_checked=access.password,
    )
    request.client.CopyFrom(confined)
    match request:
        case VerifyRequest():
            request.without_password = not access.password
        case AssessRequest():
            request.directory_id = ""  # it would select another user than the one whom the program names
        case BeginRequest():
            request.passkeys = False
    return not access.password
