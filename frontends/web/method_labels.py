"""The labels of sign-in methods on pages, by the values of the API's enums. Templates translate them."""

from collections.abc import Mapping
from typing import Final

from frontends.web.languages import said
from watchword.methods import APP, BY_API_VALUE, BYPASS, CALL, CODE, PASSKEY, RECOVERY_CODE, TEXT
from watchword.v1 import authentication_pb2 as authentication

LABELS: Final = {
    CODE: said("Code"),
    PASSKEY: said("Passkey"),
    CALL: said("Phone call"),
    TEXT: said("Text message"),
    RECOVERY_CODE: said("Recovery code"),
    BYPASS: said("Bypass"),
    APP: said("Watchword app"),
}
# The method that a sign-in used.
PROOFS: Final[Mapping[int, str]] = {
    authentication.Proof.Value(f"PROOF_{each}"): label
    for each, label in (LABELS | {"LINK": said("Setup link")}).items()
}
# The methods that a user can prefer.
METHODS: Final[Mapping[int, str]] = {value: LABELS[method] for value, method in BY_API_VALUE.items()}
