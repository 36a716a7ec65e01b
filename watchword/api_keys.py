"""The form of API keys, and the methods that they may call. Nodes and the HTTP API both use this module."""

import re
import secrets
from hashlib import sha256
from typing import Final

KEY_METADATA: Final = "watchword-api-key"
ADDRESS_METADATA: Final = "watchword-api-address"
_KEY: Final = re.compile(r"wwk_([a-z0-9][a-z0-9._-]{0,63})_[0-9a-f]{64}")

# Certificates, keys, nodes, backups, the site, settings, staff and waiting email must stay out of this list.
METHODS: Final = {
    "Administration": (
        *("AddUser", "GetUser", "ListUsers", "EnableUser", "DisableUser", "DeleteUser", "UnlockUser"),
        *("GetIdentity", "ReleaseAccount"),
        *("AddToken", "CheckToken", "PutTokens", "CheckTokens", "AssignToken", "UnassignToken", "ListTokens"),
        *("ConfirmToken", "ResyncToken", "EnableToken", "DisableToken", "DeleteToken"),
        *("SetPin", "IssueRecoveryCodes", "IssueBypass", "SendEnrolment", "IssueActivation"),
        *("ReportLost", "ReleasePhones"),
    ),
    "People": ("PutPeople", "CheckPeople", "SetMembership"),
    "Phones": ("TestPhone", "BlockUser", "UnblockUser"),
    "Authentication": ("Verify", "ChangePin"),
    "Challenges": ("Assess", "Begin", "Await", "Cancel", "RequestSetupLink"),
    "Console": ("FindPeople", "ListGroups", "ListSignIns", "GetReport"),
}


def new_key(name: str) -> str:
    """Generate a key. Its prefix lets secret scanners recognize it."""
    return f"wwk_{name}_{secrets.token_hex(32)}"


def name_in(key: str) -> str:
    """The name in a key, or an empty string if the text doesn't have the form of a key."""
    match = _KEY.fullmatch(key)
    return match[1] if match else ""


def digest_of(key: str) -> bytes:
    return sha256(key.encode(errors="replace")).digest()
