"""Loads a key-encryption key from a key file, an environment variable or a systemd credential.

All three hold the same text. White space separates words, and `#` begins a comment:

    watchword-kek 1                                        # format
    id <16 hex characters>                                 # the key's fingerprint
    key <64 hex characters>                                # the key itself, or instead of this line:
    argon2id <salt, 32 hex> <memory, KiB> <passes> <lanes> # how to derive the key from a passphrase (RFC 9106)
"""

import os
from collections.abc import Callable, Mapping
from pathlib import Path

from argon2.low_level import Type, hash_secret_raw

from datastore.errors import DatastoreError, NotFound, UnusableKey
from datastore.files import Files, RealFiles, read_file, write_file
from datastore.key_text import decode_key_text, encoding_of, is_other_text, words_of
from datastore.wrapping import KEY_BYTES, DataKey, KeyEncryptionKey, KeyRing, Random, new_data_key, new_kek

__all__ = [
    "DataKey",
    "KeyEncryptionKey",
    "KeyRing",
    "Random",
    "find_passphrase",
    "key_text",
    "load_kek",
    "load_kek_file",
    "new_data_key",
    "new_kek",
    "parse_kek",
    "passphrase_text",
    "write_kek_file",
]

PASSPHRASE_VARIABLE = "WATCHWORD_PASSPHRASE"  # noqa: S105  # a name
PASSPHRASE_CREDENTIAL = "watchword.passphrase"  # noqa: S105  # a name
CREDENTIALS_DIRECTORY = "CREDENTIALS_DIRECTORY"
TEXT_BYTES_MAX = 16 * 1024
ARGON2_MEMORY_KIB = 64 * 1024
ARGON2_PASSES = 3
ARGON2_LANES = 4
_ARGON2_BOUNDS = ((8 * 1024, 4 * 1024 * 1024), (1, 64), (1, 64))  # memory KiB, passes, lanes
_HEADING = "watchword-kek 1"

Passphrase = Callable[[], str]


def key_text(kek: KeyEncryptionKey) -> str:
    """The text of a random key."""
    return (
        "# Key-encryption key of a Watchword cluster. Keep it secret, and away from the data and its backups.\n"
        f"{_HEADING}\nid {kek.id}\nkey {kek.key.hex()}\n"
    )


def passphrase_text(
    passphrase: str,
    random: Random,
    memory_kib: int = ARGON2_MEMORY_KIB,
    passes: int = ARGON2_PASSES,
    lanes: int = ARGON2_LANES,
) -> tuple[str, KeyEncryptionKey]:
    """The text for a key that is derived from a passphrase, and the key. The text is not secret."""
    salt = random(16)
    kek = _derive_from_passphrase(passphrase, salt, memory_kib, passes, lanes)
    text = f"{_HEADING}\nid {kek.id}\nargon2id {salt.hex()} {memory_kib} {passes} {lanes}\n"
    return "# Derives the key-encryption key of a Watchword cluster from a passphrase.\n" + text, kek


def write_kek_file(files: Files, path: str, text: str) -> None:
    """Writes a key's text to a new file of mode 0600, durably. Raises NotFound if its directory is missing."""
    directory = os.path.dirname(path) or "."
    try:
        write_file(files, Path(path), text.encode())
    except NotFound:
        raise NotFound(directory, "create that directory, or choose another path") from None
    files.sync_directory(directory)


def load_kek_file(files: Files, path: str, passphrase: Passphrase | None = None) -> KeyEncryptionKey:
    """The key of a key file. `passphrase` is called if the key is derived from one."""
    return parse_kek(path, read_file(files, path, TEXT_BYTES_MAX + 1), passphrase)


def load_kek(
    spec: str,
    files: Files | None = None,
    environment: Mapping[str, str] | None = None,
    passphrase: Passphrase | None = None,
) -> KeyEncryptionKey:
    """The key that `spec` names: `file:PATH`, `environment:NAME` or `credential:NAME`.

    If the key is derived from a passphrase, `passphrase` returns it. By default it is read from the variable
    WATCHWORD_PASSPHRASE or the credential watchword.passphrase. Raises UnusableKey, NotFound or InsecurePermissions.
    """
    environment = os.environ if environment is None else environment
    passphrase = passphrase or (lambda: find_passphrase(environment))
    kind, _, name = spec.partition(":")
    if kind == "file" and name:
        return load_kek_file(files or RealFiles(), name, passphrase)
    if kind == "environment" and name:
        if name not in environment:
            raise UnusableKey(spec, "the variable is not set; export it before starting")
        return parse_kek(spec, environment[name].encode(), passphrase)
    if kind == "credential" and name:
        return parse_kek(spec, _read_credential(environment, name), passphrase)
    raise UnusableKey(repr(spec), "write file:PATH, environment:NAME or credential:NAME")


def parse_kek(source: str, data: bytes, passphrase: Passphrase | None = None) -> KeyEncryptionKey:
    """The key that the text holds or describes. UnusableKey names the source, and never the text."""
    fits = len(data) <= TEXT_BYTES_MAX
    match words_of(decode_key_text(data)):
        case ["watchword-kek", "1", "id", kek_id, "key", key, *more] if fits and is_other_text(more):
            kek = KeyEncryptionKey.from_key(_parse_hex(source, key, KEY_BYTES))
            problem = "the key does not match its id: the text is damaged"
        case ["watchword-kek", "1", "id", kek_id, "argon2id", salt, *costs] if len(costs) == len(_ARGON2_BOUNDS):
            if passphrase is None:
                raise UnusableKey(source, "the key is derived from a passphrase; give the passphrase")
            phrase = passphrase()
            salt_bytes = _parse_hex(source, salt, 16)
            cost_numbers = _parse_costs(source, costs)
            kek = _derive_from_passphrase(phrase, salt_bytes, *cost_numbers)
            # A file saved on Windows may have a byte-order mark and a carriage return that are not part of the
            # passphrase.
            stripped = phrase.strip("\ufeff\r\n")
            if kek.id != kek_id and stripped != phrase:
                kek = _derive_from_passphrase(stripped, salt_bytes, *cost_numbers)
            problem = "the passphrase is wrong"
        case ["watchword-kek", version, *_] if version != "1":
            raise UnusableKey(source, "it has a newer format; install a newer release")
        case _:
            raise UnusableKey(source, "it holds no key; restore the file that was created with the cluster")
    if kek.id != kek_id:
        raise UnusableKey(source, problem)
    return kek


def _derive_from_passphrase(passphrase: str, salt: bytes, memory_kib: int, passes: int, lanes: int) -> KeyEncryptionKey:
    # Not OpenSSL's Argon2id: that deadlocks or fails if two threads compute hashes with several lanes at once.
    key = hash_secret_raw(passphrase.encode(), salt, passes, memory_kib, lanes, KEY_BYTES, Type.ID)
    return KeyEncryptionKey.from_key(key)


def _parse_hex(source: str, text: str, length: int) -> bytes:
    try:
        value = bytes.fromhex(text)
    except ValueError:
        value = b""
    if len(value) != length:
        raise UnusableKey(
            source,
            f"a field must have {length} bytes in hex; it is damaged or split across lines",
        )
    return value


def _parse_costs(source: str, words: list[str]) -> list[int]:
    costs = [int(word) if word.isdecimal() and len(word) < 10 else -1 for word in words]
    if any(not low <= cost <= high for cost, (low, high) in zip(costs, _ARGON2_BOUNDS, strict=True)):
        raise UnusableKey(source, "its Argon2id costs are out of bounds; the text is damaged")
    return costs


def find_passphrase(environment: Mapping[str, str]) -> str:
    """Return the passphrase in the variable or the credential. Raises UnusableKey."""
    if PASSPHRASE_VARIABLE in environment:
        return environment[PASSPHRASE_VARIABLE]
    try:
        data = _read_credential(environment, PASSPHRASE_CREDENTIAL)
        return data.decode(encoding_of(data)).rstrip("\n")
    except (DatastoreError, UnicodeDecodeError) as error:
        raise UnusableKey(
            "a passphrase",
            f"none is given; set {PASSPHRASE_VARIABLE}, or give the service the credential {PASSPHRASE_CREDENTIAL}",
        ) from error


def _read_credential(environment: Mapping[str, str], name: str) -> bytes:
    """Reads a systemd credential. systemd sets the modes of these files, so they are not checked."""
    directory = environment.get(CREDENTIALS_DIRECTORY)
    if directory is None:
        raise UnusableKey(
            f"credential:{name}",
            "this process has no credentials; for a service, set LoadCredential= in its unit; in a terminal, use"
            " systemd-run --pty -p LoadCredential=NAME:FILE",
        )
    path = os.path.join(directory, os.path.basename(name))
    try:
        with open(path, "rb") as file:
            return file.read(TEXT_BYTES_MAX + 1)
    except OSError as error:
        raise NotFound(path, f"set LoadCredential={name}:FILE in the service's unit") from error
