"""The messages that a page shows about the result of the previous form."""

from collections.abc import Mapping
from typing import Final

from frontends.web.languages import said
from watchword.v1 import app_pb2

Activated = app_pb2.ActivateResponse
Answered = app_pb2.AnswerResponse

DONE: Final[Mapping[str, str]] = {
    "mistake": said("The sign-in was denied. No further action is needed."),
}
WRONG: Final[Mapping[str, str]] = {
    "code": said("This code is invalid or has expired. Get a new activation code."),
    "passkey_not_made": said("That didn’t work. Try again."),
    "full": said("You’ve reached the maximum number of devices. Remove one in the portal, and try again."),
    "not_opened": said("That didn’t work. Try again, or set up this device with a new activation code."),
    "visit_over": said(
        "Your session has expired. Open the app again, or set up this device with a new activation code."
    ),
    "not_confirmed": said("That didn’t work. Try again."),
    "digits": said("Enter the two digits shown on the sign-in screen."),
}
# The result pages of an approval request, each with a title and a sentence.
ENDS: Final[Mapping[str, tuple[str, str]]] = {
    "approved": (said("Approved"), said("You can return to your sign-in.")),
    "wrong_number": (
        said("The number didn’t match"),
        said("The sign-in was denied. If it was you, sign in again and enter the number shown."),
    ),
    "over": (said("Request expired"), said("This sign-in request is no longer valid. If it was you, sign in again.")),
    "blocked": (
        said("Your account is blocked"),
        said("Contact your helpdesk to unblock your account and change your password."),
    ),
}

ACTIVATION_NOTICES: Final = {Activated.OUTCOME_CODE: "code", Activated.OUTCOME_FULL: "full"}
ANSWER_NOTICES: Final = {
    Answered.OUTCOME_APPROVED: "approved",
    Answered.OUTCOME_BLOCKED: "blocked",
    Answered.OUTCOME_WRONG_NUMBER: "wrong_number",
    Answered.OUTCOME_OVER: "over",
}
