"""How the replacement of the certificate authority is shown."""

from typing import Any, Final

from cluster.node.certificates.checks import fingerprint
from cluster.node.certificates.replacement import RETIRE, SWITCH, request_fingerprint
from tools.output import Output
from watchword.v1.authority_pb2 import CertificateHolder, GetAuthorityResponse

STEPS: Final = ("none", "trust", "switch", "retire", "done")
COLUMNS: Final = ("KIND", "NAME", "STATE", "FINGERPRINT")
_WORDS: Final = {
    "silent": "has not asked",
    "unconfirmed": "not confirmed",
    "issued": "new certificate not in use",
    "switched": "still trusts the old root",
    "done": "done",
}


def kind_of(holder: CertificateHolder) -> str:
    """One of node, machine and client."""
    return holder.holder.partition("/")[0]


def state_of(holder: CertificateHolder) -> str:
    if holder.step >= SWITCH:
        return "done" if holder.step >= RETIRE else "switched"
    return "issued" if holder.chains else "unconfirmed" if holder.certificates else "silent"


def describe_holder(holder: CertificateHolder) -> str:
    return f"{kind_of(holder)} {holder.name} ({_WORDS[state_of(holder)]})"


def holder_document(holder: CertificateHolder) -> dict[str, Any]:
    state = state_of(holder)
    asked = request_fingerprint(holder.certificates) if state == "unconfirmed" else None
    return {"kind": kind_of(holder), "name": holder.name, "state": state, "fingerprint": asked}


def show(output: Output, status: GetAuthorityResponse) -> None:
    holders = [holder_document(each) for each in status.holders if status.step]
    root = fingerprint(status.root_certificate) if status.step else None
    document = {"step": STEPS[status.step], "root_sha256": root, "holders": holders}
    if root is None:
        output.answer(document, "The certificate authority has never been replaced.")
        return
    output.answer(document, f"Step: {STEPS[status.step]}", f"New root CA (SHA-256): {root}")
    if not output.as_json:
        rows = [(each["kind"], each["name"], _WORDS[each["state"]], each["fingerprint"] or "") for each in holders]
        output.table(COLUMNS, rows)
