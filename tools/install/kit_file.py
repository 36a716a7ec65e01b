"""The recovery kit: one text file with everything that a restore needs besides the backups. It is pure.

After the heading come 12 bytes of nonce and an AES-256-GCM ciphertext, in Base64. The plaintext is a msgpack map of
`Kit`. The key is HKDF-SHA-256 of the passphrase, which is generated and has 120 random bits, so it needs no stretching.
"""

import base64
import quopri
import re
import textwrap
from collections.abc import Callable
from typing import Final

import msgspec
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from watchword.errors import InvalidArgument

BYTES_MAX: Final = 128 * 1024
KEK = "kek.key"
ROOT_KEY = "root.key"
RECOVERY_KEY = "recovery.key"
CA = "ca.pem"
_BEGIN = "-----BEGIN WATCHWORD RECOVERY KIT 1-----"
_END = "-----END WATCHWORD RECOVERY KIT-----"
_NOTE: Final = """This is the recovery kit of a Watchword cluster. It is encrypted with the
passphrase that was printed with it. Keep both, and keep them apart.
After the loss of all machines: watchword restore --kit THIS_FILE BACKUPS
Leave out BACKUPS to fetch the off-site copies.
"""
_ALPHABET: Final = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"  # Crockford's, without letters that look like digits
_LOOKALIKES: Final = str.maketrans("OIL", "011")
_NONCE_BYTES: Final = 12
_ENCODINGS: Final = ("utf-16-le", "utf-16-be", "ascii")  # these also read UTF-32, UTF-8 and the code pages


class Kit(msgspec.Struct, frozen=True):
    """`client`: the name of its operator's certificate. `files`: the keys and that operator's profile, by file name."""

    client: str
    files: dict[str, bytes]

    def __repr__(self) -> str:
        return f"Kit({self.client})"


def new_passphrase(random: Callable[[int], bytes]) -> str:
    return "-".join(textwrap.wrap("".join(_ALPHABET[each % 32] for each in random(24)), 4))


def _cipher(passphrase: str) -> AESGCM:
    typed = re.sub(r"[\W_]", "", passphrase).upper().translate(_LOOKALIKES)
    return AESGCM(HKDF(hashes.SHA256(), 32, None, _BEGIN.encode()).derive(typed.encode()))


def seal_kit(kit: Kit, passphrase: str, random: Callable[[int], bytes]) -> bytes:
    nonce = random(_NONCE_BYTES)
    body = base64.encodebytes(nonce + _cipher(passphrase).encrypt(nonce, msgspec.msgpack.encode(kit), None))
    return f"{_NOTE}\n{_BEGIN}\n{body.decode()}{_END}\n".encode()


def body_of(name: str, data: bytes) -> bytes:
    """The encrypted part of a kit's file, whatever an editor, an email program or a password manager did to its lines.

    Only the characters of Base64 count, also in the markers. That is safe, because the result is authenticated.

    Raises:
        InvalidArgument: it is no kit, or it is cut off.
    """
    for encoding in _ENCODINGS if len(data) <= BYTES_MAX else ():
        text = _base64_in(data.decode(encoding, "ignore"))
        body, end, _ = text.partition(_base64_in(_BEGIN))[2].partition(_base64_in(_END))
        if end and len(body) % 4 != 1 and len(decoded := base64.b64decode(body + b"==")) > _NONCE_BYTES:
            return decoded
    raise InvalidArgument(f"{name} is not a complete recovery kit", reason="NOT_A_KIT", advice="copy the file again")


def _base64_in(text: str) -> bytes:
    """The source of an email may be in the quoted-printable encoding, whose escapes never occur in a kit."""
    return re.sub(rb"[^A-Za-z0-9+/]", b"", quopri.decodestring(text.replace("\0", "").encode()))


def open_kit(name: str, body: bytes, passphrase: str) -> Kit:
    """Raises InvalidArgument."""
    try:
        plain = _cipher(passphrase).decrypt(body[:_NONCE_BYTES], body[_NONCE_BYTES:], None)
    except InvalidTag:
        advice = "it has six groups of four characters; if it is right, the file is damaged"
        raise InvalidArgument(
            f"the passphrase does not open {name}", reason="WRONG_PASSPHRASE", advice=advice
        ) from None
    return msgspec.msgpack.decode(plain, type=Kit)
