"""What to do in a container instead of `watchword setup TOPIC`, which is for installed machines."""

from typing import Final

JOINS_BY_ITSELF: Final = "a container joins and starts by itself; see docs/containers.md"
_APPLY: Final = "to the site file with `watchword site apply`"
INSTEAD_OF_TOPIC: Final = {
    "web": 'in containers, follow "Publish the portal and the console" in docs/kubernetes.md',
    "directory": f"in containers, add the table [directory] {_APPLY}; see docs/directory.md",
    "mail": f"in containers, add the table [mail] {_APPLY}; see docs/mail.md",
    "gateway": "in containers, run `watchword application add NAME --radius ADDRESS`; see docs/radius.md",
    "backups": f"in containers, mount a volume for them and add the table [backups] {_APPLY}; see docs/containers.md",
    "administrator": (
        "in containers, get a setup link with `watchword user enroll NAME --show`, and after the user has enrolled, run"
        " `watchword user role NAME operator`; see docs/console.md"
    ),
    "tpm": "a container reads its key from the platform's secret, and uses no TPM; see docs/containers.md",
}
