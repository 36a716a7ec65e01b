"""The request and the result of a sign-in."""

from dataclasses import dataclass
from typing import Any

from watchword import errors
from watchword.access import AccessContext
from watchword.results import WithoutTruthValue
from watchword.v1 import authentication_pb2 as authentication


@dataclass(frozen=True, slots=True)
class Verification(WithoutTruthValue):
    """The cluster's decision on a sign-in.

    - `accepted`: grant access only if this is true.
    - `decision`: "ACCEPT" or "REJECT". A decision that this client does not know is a REJECT.
    - `reason`: "WRONG", "REPLAYED" and so on. Empty for a client whose role may not see it.
    - `advice`: "TRY_AGAIN" after a rejection. "CHANGE_PIN" after an acceptance if the user must choose a new PIN; see
      `Client.change_pin`.
    - `token_id`: the token that matched. After a rejection, it is empty for a client whose role may not see the reason.
    - `group`: the user's group, after an acceptance. `further_groups`: additional groups, separated by "; ".
    - `method`: the method that was accepted: "CODE", "PASSKEY", "PHONE_CALL", "TEXT_MESSAGE", "RECOVERY_CODE" or
      "BYPASS".
    """

    accepted: bool
    reason: str
    advice: str
    token_id: str
    group: str = ""
    further_groups: str = ""
    method: str = ""

    @property
    def decision(self) -> str:
        return "ACCEPT" if self.accepted else "REJECT"


def verify_request(
    request_id: str,
    user_id: str,
    passcode: str,
    *,
    token_id: str | None,
    application: str,
    address: str,
    access: AccessContext | None = None,
    without_password: bool = False,
    passkey: str = "",
) -> authentication.VerifyRequest:
    """Build the VerifyRequest message for a sign-in. Raises InvalidArgument if a field is not valid Unicode."""
    request = authentication.VerifyRequest(
        request_id=text("request_id", request_id),
        user_id=text("user_id", user_id),
        passcode=text("passcode", passcode),
        token_id=None if token_id is None else text("token_id", token_id),
        without_password=without_password,
        passkey=text("passkey", passkey),
    )
    describe_client(request.client, application, address, access)
    return request


def describe_client(
    client: authentication.ClientInfo, application: str, address: str, access: AccessContext | None = None
) -> None:
    """Fill in the field `client` of a request."""
    if application or address:
        client.application = text("application", application)
        client.address = text("address", address or "")
    if access is not None:
        client.application_key = text("access.key", access.key)
        client.user_address = text("access.user_address", access.user_address)
        client.password_checked = access.password_checked
        if access.page_methods:
            client.page_methods.extend(authentication.Proof.Value(f"PROOF_{each}") for each in access.page_methods)


def verification_of(response: authentication.VerifyResponse) -> Verification:
    """The result of a sign-in. Every decision except ACCEPT is a rejection."""
    return Verification(
        accepted=response.decision == authentication.DECISION_ACCEPT,
        reason=name_of(authentication.Reason, response.reason, "REASON_"),
        advice=name_of(authentication.Advice, response.advice, "ADVICE_"),
        token_id=response.token_id,
        group=response.group,
        further_groups=response.further_groups,
        method=name_of(authentication.Proof, response.method, "PROOF_"),
    )


def text(field: str, value: str) -> str:
    """Return the value of a field if it is valid Unicode. Otherwise raise InvalidArgument, which does not repeat it."""
    try:
        value.encode()
    except UnicodeEncodeError:
        raise errors.InvalidArgument(f"{field} is not valid text", field=field, advice="write it in UTF-8") from None
    return value


def name_of(enumeration: Any, value: int, prefix: str) -> str:
    """The name of an enum's value without its prefix; empty if it is unspecified, or newer than this client."""
    name = enumeration.DESCRIPTOR.values_by_number.get(value)
    if name is None or not value:
        return ""
    return str(name.name.removeprefix(prefix))
