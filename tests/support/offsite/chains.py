"""Certificates for a storage server, as companies issue them."""

import ssl
import subprocess

from tests.support.debian_packages import program

_SERVER = ("-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=IP:127.0.0.1")
# The issuer and the extensions of each. OpenSSL's default is a CA without the extension keyUsage.
_CERTIFICATES = {
    "root": (None, ()),
    "other": (None, ()),
    "issuing": ("root", ()),
    "server": ("issuing", _SERVER),
    "self-signed": (None, _SERVER),
    "misnamed": ("issuing", ("-addext", "subjectAltName=DNS:storage.example")),
}


class Chains:
    def __init__(self, folder):
        self.folder = folder
        for name, (issuer, extensions) in _CERTIFICATES.items():
            words = f"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN={name}"
            words += f" -keyout {name}.key -out {name}" + (f" -CA {issuer} -CAkey {issuer}.key" if issuer else "")
            command = [program("openssl", "openssl"), *words.split(), *extensions]
            subprocess.run(command, cwd=folder, check=True, capture_output=True)

    def pem(self, names):
        return b"".join((self.folder / each).read_bytes() for each in names.split())

    def serving(self, names):
        (chain := self.folder / "chain").write_bytes(self.pem(names))
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(chain, self.folder / f"{names.split()[0]}.key")
        return tls
