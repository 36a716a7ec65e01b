"""The words for what is left to do after a break-in, which the problem and `watchword break-in` share."""

from collections.abc import Mapping
from typing import Final

# The singular and the plural for each list, in the order of the work. A list without a plural is not counted.
NOUNS: Final = {
    "key-encryption-key": ("the key-encryption key", ""),
    "authority": ("the certificate authority", ""),
    "staff": ("the staff", ""),
    "site": ("the site file", ""),
    "signing-keys": ("signing key", "signing keys"),
    "secrets": ("secret", "secrets"),
    "emails": ("email address", "email addresses"),
    "phones": ("phone number", "phone numbers"),
    "passkeys": ("passkey or Watchword app", "passkeys or Watchword apps"),
    "apps": ("authenticator app", "authenticator apps"),
    "recovery-codes": ("set of recovery codes", "sets of recovery codes"),
    "hardware": ("hardware token", "hardware tokens"),
    "pins": ("PIN", "PINs"),
    "privacyidea": ("privacyIDEA Authenticator", "privacyIDEA Authenticators"),
}
REVIEWS: Final = ("staff", "site", "emails", "phones", "passkeys")


def listed(counts: Mapping[str, int]) -> str:
    """List the counts in words, such as "2 signing keys, 3 secrets and 1,412 authenticator apps"."""
    parts = []
    for kind, (singular, plural) in NOUNS.items():
        count = counts.get(kind)
        if not count:
            continue
        if plural:
            parts.append(f"{count:,} {singular if count == 1 else plural}")
        else:
            parts.append(singular)
    if len(parts) < 2:
        return "".join(parts)
    return f"{', '.join(parts[:-1])} and {parts[-1]}"


def summary_of(counts: Mapping[str, int]) -> str:
    """Summarize the remaining work, such as "replace 3 secrets; review the staff". Empty if nothing is left."""
    replace = listed({kind: count for kind, count in counts.items() if kind not in REVIEWS})
    review = listed({kind: count for kind, count in counts.items() if kind in REVIEWS})
    return "; ".join(f"{verb} {what}" for verb, what in (("replace", replace), ("review", review)) if what)
