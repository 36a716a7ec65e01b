"""Makes a Python that is not the distribution's trust the system's CAs. Python imports this module when it starts.

Such a Python may have its own list, as conda's does, which lacks the CAs that the administrator has added.
"""

import os
import sys

# Those of Debian, RHEL and SUSE.
CA_FILES = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",
)

if sys.base_prefix != "/usr":
    os.environ.setdefault("SSL_CERT_DIR", "/etc/ssl/certs")
    for file in CA_FILES:
        if os.path.exists(file):
            os.environ.setdefault("SSL_CERT_FILE", file)
