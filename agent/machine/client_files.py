"""A client's files: its private key, which is generated locally, its certificate, and a profile that refers to both."""

import contextlib
import os
import shutil
import stat
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import NameOID

from cluster.state.core.names import CLIENT_NAME
from watchword.errors import CredentialsError, InvalidArgument
from watchword.paths import exists, is_dir
from watchword.pem_files import pem_of

PROFILE = "client.toml"
CA = "ca.pem"


@dataclass(frozen=True, slots=True)
class ClientFiles:
    """A temporary directory with the key. `finish` adds the other files and renames it."""

    making: Path
    directory: Path
    name: str
    request: bytes  # PKCS #10, PEM

    def finish(self, chain: bytes, root: bytes, endpoints: Sequence[str]) -> None:
        """Write the other files, and rename the directory as the last step."""
        _write(self.making / f"{self.name}.pem", chain)
        _write(self.making / CA, root)
        _write(self.making / PROFILE, profile_text(endpoints, self.name).encode())
        _sync(self.making)
        with contextlib.suppress(FileNotFoundError):
            self.directory.rmdir()  # an empty directory may be there
        self.making.rename(self.directory)
        _sync(self.directory.parent)


@contextlib.contextmanager
def stage_client_files(
    directory: Path, name: str, key: ec.EllipticCurvePrivateKey | None = None
) -> Iterator[ClientFiles]:
    """Write the key, by default a new one, to a temporary directory, before a certificate is requested.

    Raises:
        InvalidArgument: the directory is not empty, or cannot be written.
    """
    directory = directory.absolute()
    if CLIENT_NAME.fullmatch(name) is None:
        raise InvalidArgument(
            "a client's name has 1 to 64 letters, digits or . _ @ -", field="name", advice="choose another name"
        )
    if f"{name}.pem" == CA:
        raise InvalidArgument(
            "the file of a client named ca would overwrite ca.pem", field="name", advice="choose another name"
        )
    if exists(directory) and (not is_dir(directory) or any(directory.iterdir())):
        raise InvalidArgument(f"{directory} is not empty", field="out", advice="name a new directory with --out DIR")
    making = directory.with_name(f".{directory.name}.making-{os.getpid()}")
    try:
        making.mkdir(mode=0o700, parents=False)
        key = key or ec.generate_private_key(ec.SECP256R1())
        _write(making / f"{name}.key", key_pem(key))
        yield ClientFiles(making, directory, name, signed_request(key))
    except OSError as error:
        raise InvalidArgument(
            f"{directory} cannot be written ({error.strerror})", field="out", advice="choose another with --out DIR"
        ) from error
    finally:
        shutil.rmtree(making, ignore_errors=True)


def request_of(key_file: Path) -> bytes:
    """Create a certificate signing request for a profile's key."""
    try:
        key = serialization.load_pem_private_key(pem_of(key_file.read_bytes()), password=None)
    except (OSError, ValueError, TypeError) as error:
        raise CredentialsError(f"{key_file} has no readable private key", advice="correct the profile") from (error)
    if not isinstance(key, ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey):
        raise CredentialsError(
            f"the key {key_file} is neither RSA nor elliptic-curve", advice="add a new client: watchword client add"
        )
    return signed_request(key)


def check_replaceable(file: Path) -> None:
    """Replace a certificate by itself, so that none is issued that can't be stored. Raises CredentialsError."""
    replace_certificate(file, file.read_bytes())


def replace_certificate(file: Path, chain: bytes) -> None:
    """Replace the file in one step, so that a program reads either the old or the new certificate."""
    beside = file.with_name(f".{file.name}.{os.getpid()}")
    try:
        _write(beside, chain)
        before = file.stat()  # keep owner and mode: a program of another user may read the file
        # Only root can change the owner, and any other user already owns the old file.
        with contextlib.suppress(PermissionError):
            os.chown(beside, before.st_uid, before.st_gid)
        beside.chmod(stat.S_IMODE(before.st_mode))
        beside.replace(file)
        _sync(file.parent)
    except OSError as error:
        with contextlib.suppress(OSError):
            beside.unlink()
        raise CredentialsError(
            f"{file} cannot be replaced ({error.strerror})",
            advice="make its directory writable, or renew a copy of the directory and deploy that",
        ) from error


def profile_text(endpoints: Sequence[str], name: str, key_file: str = "") -> str:
    """Format the profile. Except for a given `key_file`, its paths are relative, so that the directory can be moved."""
    key_file = key_file or f"{name}.key"
    fields = {"endpoints": list(endpoints), "ca_file": CA, "certificate_file": f"{name}.pem", "key_file": key_file}
    return "".join(f"{field} = {msgspec.json.encode(value).decode()}\n" for field, value in fields.items())


def key_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )


def signed_request(key: ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey) -> bytes:
    """A signing request: PKCS #10, PEM. The cluster ignores the name in it."""
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "watchword client")])
    request = x509.CertificateSigningRequestBuilder().subject_name(subject).sign(key, hashes.SHA256())
    return request.public_bytes(serialization.Encoding.PEM)


def _write(path: Path, contents: bytes) -> None:
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
    with os.fdopen(descriptor, "wb") as file:
        file.write(contents)
        file.flush()
        os.fsync(descriptor)


def _sync(directory: Path) -> None:
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
