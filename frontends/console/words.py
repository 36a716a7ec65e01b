"""Labels for the cluster's enum values. The templates translate them."""

from collections.abc import Mapping
from typing import Final

from frontends.web.languages import said
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import console_pb2 as console
from watchword.v1 import disconnects_pb2 as disconnects

ROLES: Final[Mapping[int, str]] = {
    administration.ROLE_OPERATOR: said("operator"),
    administration.ROLE_HELPDESK: said("helpdesk"),
    administration.ROLE_AUDITOR: said("auditor"),
}
STATES: Final[Mapping[int, str]] = {
    console.PERSON_STATE_LOCKED: said("locked"),
    console.PERSON_STATE_DISABLED: said("disabled"),
    console.PERSON_STATE_BLOCKED: said("blocked"),
    console.PERSON_STATE_NO_FACTOR: said("without a method"),
    console.PERSON_STATE_NO_PIN: said("without a PIN"),
    console.PERSON_STATE_LINK_UNUSED: said("link not used"),
    console.PERSON_STATE_NEVER_SIGNED_IN: said("never signed in"),
    console.PERSON_STATE_STAFF: said("staff"),
}
DISCONNECTS: Final[Mapping[int, str]] = {
    disconnects.DISCONNECT_RESULT_NEEDS_APPROVAL: said("Waiting for an operator’s approval"),
    disconnects.DISCONNECT_RESULT_SENDING: said("Disconnecting…"),
    disconnects.DISCONNECT_RESULT_ENDED: said("Disconnected"),
    disconnects.DISCONNECT_RESULT_NOTHING_OPEN: said(
        "Not found by the gateway. Check its session list, since it may need more than a name."
    ),
    disconnects.DISCONNECT_RESULT_PARTLY_ENDED: said("Sessions were ended. Check the application for others."),
    disconnects.DISCONNECT_RESULT_SHARED_NAME: said(
        "Another user has signed in with the same name. End the sessions in the application."
    ),
    disconnects.DISCONNECT_RESULT_REFUSED: said("Refused. End the sessions in the application."),
    disconnects.DISCONNECT_RESULT_NO_ANSWER: said("No answer. End the sessions in the application."),
    disconnects.DISCONNECT_RESULT_RETRYING: said("No answer yet. Watchword keeps trying."),
    disconnects.DISCONNECT_RESULT_NOT_SENT: said("Not sent. End the sessions in the application."),
    disconnects.DISCONNECT_RESULT_SIGNED_IN_AGAIN: said(
        "Has signed in again since. Check the application for earlier sessions."
    ),
    disconnects.DISCONNECT_RESULT_NO_SIGN_IN: said("No sign-in was recorded, so nothing was sent"),
    disconnects.DISCONNECT_RESULT_UNREACHABLE: said("Not set up. End the sessions in the application."),
}
FAILED_DISCONNECTS: Final = frozenset(
    {disconnects.DISCONNECT_RESULT_REFUSED, disconnects.DISCONNECT_RESULT_NO_ANSWER}
    | {disconnects.DISCONNECT_RESULT_RETRYING, disconnects.DISCONNECT_RESULT_NOT_SENT}
    | {disconnects.DISCONNECT_RESULT_SHARED_NAME}
)
# The reasons for a rejected sign-in. An accepted one needs no reason.
REASONS: Final[Mapping[int, str]] = {
    authentication.REASON_WRONG: said("incorrect code"),
    authentication.REASON_REPLAYED: said("code already used"),
    authentication.REASON_TOO_OLD: said("code expired"),
    authentication.REASON_LOCKED: said("locked"),
    authentication.REASON_DISABLED: said("user or device disabled"),
    authentication.REASON_NO_TOKEN: said("no device"),
    authentication.REASON_UNKNOWN_USER: said("unknown user"),
    authentication.REASON_NO_PIN: said("no PIN"),
    authentication.REASON_PIN_DUE: said("PIN must be changed"),
    authentication.REASON_RESTORED: said("code from before a restore"),
    authentication.REASON_NO_PHONE: said("no phone number"),
    authentication.REASON_METHOD_NOT_ALLOWED: said("method not allowed"),
    authentication.REASON_NO_CONNECTOR: said("calls or text messages unavailable"),
    authentication.REASON_COUNTRY_CLOSED: said("country not allowed"),
    authentication.REASON_LIMITED: said("rate limit reached"),
    authentication.REASON_PAUSED: said("calls and requests paused"),
    authentication.REASON_BLOCKED: said("blocked"),
    authentication.REASON_DENIED: said("denied by the user"),
    authentication.REASON_NOT_REACHED: said("no answer"),
    authentication.REASON_CANCELLED: said("canceled"),
    authentication.REASON_EXPIRED: said("timed out"),
    authentication.REASON_CONNECTOR_LOST: said("call interrupted"),
    authentication.REASON_PIN_MISSING: said("PIN missing"),
    authentication.REASON_CONTESTED: said("simultaneous sign-ins"),
    authentication.REASON_NUMBER_NEEDED: said("application can’t show a number"),
    authentication.REASON_RULE_DENIED: said("denied by a rule"),
    authentication.REASON_RULE_METHOD: said("method not allowed by a rule"),
    authentication.REASON_NOT_PERMITTED: said("not in a permitted group"),
    authentication.REASON_UNKNOWN_APPLICATION: said("unknown application"),
    authentication.REASON_WRONG_PASSWORD: said("incorrect password"),
    authentication.REASON_NO_TRIES_LEFT: said("no password tries left"),
    authentication.REASON_PASSWORD_EXPIRED: said("password expired"),
    authentication.REASON_ACCOUNT_DISABLED: said("directory account disabled"),
    authentication.REASON_ACCOUNT_LOCKED: said("directory account locked"),
    authentication.REASON_ACCOUNT_RESTRICTED: said("directory account restricted"),
    authentication.REASON_ACCOUNT_NOT_MATCHED: said("no directory account matches, or several do"),
    authentication.REASON_DIRECTORY_UNAVAILABLE: said("directory unavailable"),
    authentication.REASON_UPSTREAM_UNAVAILABLE: said("RADIUS server unavailable"),
    authentication.REASON_PASSWORD_NEEDED: said("password required"),
    authentication.REASON_METHOD_NOT_POSSIBLE: said("method not possible in this application"),
    authentication.REASON_NO_LONGER_VALID: said("sign-in no longer valid"),
    authentication.REASON_GROUPS_UNKNOWN: said("groups not synchronized"),
    authentication.REASON_USER_UNMATCHED: said("neither synchronized nor local"),
    authentication.REASON_REQUEST_NOT_MET: said("application’s requirements not met"),
    authentication.REASON_OTHER: said("other reason"),
}


def disconnect_text(receipt: disconnects.DisconnectReceipt) -> str:
    """An application that the user hasn't used needs no advice."""
    if receipt.is_unused and receipt.result == disconnects.DISCONNECT_RESULT_UNREACHABLE:
        return said("Not supported") if receipt.is_unsupported else said("Not set up")
    if receipt.is_unsupported:
        return said("Not supported. End the sessions in the application.")
    return DISCONNECTS.get(receipt.result, "")
