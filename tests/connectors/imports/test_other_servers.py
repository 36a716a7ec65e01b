"""The exports of privacyIDEA, multiOTP, google-authenticator and Keycloak: reading them, and a move into a cluster."""

import json
import time
from base64 import b32encode, b64encode, urlsafe_b64decode
from collections.abc import Iterator
from hashlib import md5
from itertools import cycle
from pathlib import Path
from typing import Any

import pytest
import yaml
from cryptography.fernet import Fernet

from connectors.imports.errors import FileRefused, Problem
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.model import ALGORITHMS, TYPES, FoundToken, TokenFile, TokenMapping, key_of, valid
from connectors.imports.tokens.reading import read_folder, read_tokens
from factors.otp import Algorithm, Otp, code_at
from factors.pin import Cost, hash_pin
from tests.support.command_lines import Typed
from tests.support.end_to_end.running import Cluster

KEY = Fernet.generate_key()
WITH_KEY = TokenMapping(key=urlsafe_b64decode(KEY))
SALT = bytes(range(16))


def secret(name: str) -> bytes:
    return name.encode().ljust(20, b"!")


def code(name: str, position: int) -> str:
    return code_at(Otp(secret(name), Algorithm.SHA1, 6), position)


def hashed(pin: str, memory_kib: int = 64) -> str:
    parts = (b64encode(each).decode().rstrip("=") for each in (SALT, hash_pin(pin, SALT, Cost(64, 3, 4))))
    return f"$argon2id$v=19$m={memory_kib},t=3,p=4${'$'.join(parts)}"


def entry(name: str, kind: str = "hotp", pin: str = "", info: dict[str, str] | None = None, **fields: Any) -> Any:
    """An entry as privacyIDEA exports it, for the user `name`."""
    return {
        "serial": name.upper(),
        "type": kind,
        "otpkey": secret(name).hex(),
        "otplen": 6,
        "counter": 0,
        "window": 10,
        "active": True,
        "revoked": False,
        "locked": False,
        "rollout_state": "enrolled",
        "_hashed_pin": hashed(pin) if pin else "",
        "info_list": {"hashlib": "sha1", **(info or {})},
        "user": {"login": name, "realm": "corp"},
    } | fields


def encrypted(*entries: Any) -> bytes:
    return Fernet(KEY).encrypt(json.dumps(entries).encode())


def as_yaml(*entries: Any, **more: Any) -> bytes:
    owned = [
        {key: value for key, value in each.items() if key != "user"}
        | {"owner": "{login}@{realm}".format_map(each["user"]) if each["user"] else "n/a", **more}
        for each in entries
    ]
    return yaml.safe_dump(owned).encode()


def read(path: Path, data: bytes, mapping: TokenMapping = WITH_KEY) -> TokenFile:
    path.write_bytes(data)
    with SourceFile(path) as file:
        return read_tokens(file, mapping)


def multiotp(name: str, key: str = "DefaultCliEncryptionKey", **fields: object) -> bytes:
    def hidden(field: str, value: str) -> str:
        return b64encode(
            bytes(a ^ b ^ c for a, b, c in zip(value.encode(), cycle(field.encode()), cycle(key.encode())))
        ).decode()

    values = {
        "algorithm": "hotp",
        "desactivated": 0,
        "locked": 0,
        "last_event": 2,
        "number_of_digits": 6,
        "request_prefix_pin": 1,
        "token_seed:": hidden("token_seed", secret(name).hex()),
        "user_pin:": hidden("user_pin", "2468"),
        **fields,
        "encryption_hash": md5(f"CaLcUlAtE{key}cOnTrOlHaSh".encode(), usedforsecurity=False).hexdigest().upper(),
    }
    return "".join(
        ["multiotp-database-format-v3\n", *(f"{field}={value}\n" for field, value in values.items())]
    ).encode()


def google(name: str, *options: str) -> bytes:
    return "".join([b32encode(secret(name)).decode(), *(f'\n" {each}' for each in options), "\n12345678\n"]).encode()


def keycloak(*users: tuple[str, bool, str, dict[str, Any]]) -> bytes:
    def credentials(value: str, settings: dict[str, Any]) -> list[dict[str, str]]:
        data = {"subType": "totp", "digits": 6, "counter": 0, "period": 30, "algorithm": "HmacSHA1"} | settings
        otp = {"type": "otp", "secretData": json.dumps({"value": value}), "credentialData": json.dumps(data)}
        return [{"type": "password"}, otp]

    found = [{"username": name, "enabled": on, "credentials": credentials(*rest)} for name, on, *rest in users]  # type: ignore[arg-type]
    return json.dumps({"id": "1", "realm": "corp", "users": found}, indent=2).encode()


@pytest.mark.parametrize("written", [encrypted, as_yaml])
def test_privacyidea_tokens_keep_their_owners_counters_and_states(tmp_path: Path, written: Any) -> None:
    timed = {"hashlib": "sha256", "timeStep": "60", "timeShift": "-55.0"}
    file = read(
        tmp_path / "export",
        written(
            entry("anna", "totp", "2468", timed, counter=1000, otplen=8),
            entry("bert", counter=25, _hashed_pin=hashed("1357", memory_kib=1 << 20)),
            entry("cora", "totp", info={"timeShift": "-100"}, user=None),
            entry("dirk", active=False),
            entry("emma", revoked=True),
            entry("finn", pin="2468", rollout_state="verify"),
            entry("gina", "sms", info={"phone": "+49 151 12345678"}),
            entry("hugo", "webauthn"),
            entry("ida", info={"validity_period_end": "2020-01-01T00:00+0100"}),
            entry("jan", locked=True),
            entry("kai", rollout_state="clientwait"),
            entry("lena", "sms", info={"phone": "+4915112345679"}, active=False),
        ),
    )
    anna, bert, cora, finn = valid(file.found)
    assert (anna.user, anna.algorithm, anna.digits, anna.period_s) == ("anna", ALGORITHMS["sha256"], 8, 60)
    assert (anna.last_step, anna.drift_steps, cora.last_step, cora.drift_steps) == (1000, 0, None, -3)
    assert (bert.counter, bert.secret, cora.user, finn.pending) == (25, secret("bert"), "", True)
    assert [each.pin is not None for each in (anna, bert, finn)] == [True, False, False]
    assert [(each.user, each.number) for each in file.phones] == [("gina", "+4915112345678")]
    words = ("PIN only", "disabled", "revoked", "webauthn", "expired", "locked", "enrolled", "disabled")
    assert [each.line for each in file.left_behind] == [2, 4, 5, 8, 9, 10, 11, 12]
    assert all(word in each.why for word, each in zip(words, file.left_behind, strict=True))


def test_users_of_different_realms_stay_different(tmp_path: Path) -> None:
    file = read(tmp_path / "export", encrypted(entry("anna"), entry("x", user={"login": "anna", "realm": "guests"})))
    assert [each.user for each in valid(file.found)] == ["anna@corp", "anna@guests"]


def test_yaml_with_secrets_in_base32(tmp_path: Path) -> None:
    file = read(tmp_path / "export", as_yaml(entry("anna"), otpkey=b32encode(secret("anna")).decode()))
    assert valid(file.found)[0].secret == secret("anna")


@pytest.mark.parametrize(
    ("data", "mapping", "cause"),
    [
        (encrypted(entry("anna")), TokenMapping(), "--key FILE"),
        (encrypted(entry("anna")), TokenMapping(key=bytes(32)), "key does not fit"),
        (encrypted(entry("anna")), TokenMapping(key=bytes(16)), "key does not fit"),
        (encrypted(entry("anna"))[:-31], WITH_KEY, "truncated"),
        (encrypted({"otpkey": secret("anna").hex()}), WITH_KEY, "not a complete export"),
        (as_yaml(entry("anna"))[:-14], WITH_KEY, "not a complete export"),
        (as_yaml(entry("anna")) + b"- &a [x]\n- *a\n", WITH_KEY, "not a complete export"),
        (b"- active: " + b"[" * 100_000, WITH_KEY, "not a complete export"),
        (b"- active: !!python/name:os.getcwd\n", WITH_KEY, "not a complete export"),
        (multiotp("anna")[:-60], WITH_KEY, "truncated"),
        (multiotp("anna", key="own"), WITH_KEY, "--password"),
        (google("anna", "WINDOW_SIZE 3"), WITH_KEY, "truncated"),
        (google("anna", "HOTP_COUNTER 125")[:-11], WITH_KEY, "truncated"),
        (keycloak(("anna", True, "x" * 20, {}))[:-9], WITH_KEY, "not a complete export"),
        (keycloak(), WITH_KEY, "has no users"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_a_bad_export_is_refused_with_its_cause(tmp_path: Path, data: bytes, mapping: TokenMapping, cause: str) -> None:
    with pytest.raises(FileRefused, match=cause) as refused:
        read(tmp_path / "export", data, mapping)
    assert secret("anna").hex()[:8] not in str(refused.value)


def test_a_key_is_hexadecimal_or_as_privacyidea_prints_it() -> None:
    assert [key_of(each) for each in ("00ff\n", f"\t{KEY.decode()}\n", "key")] == [b"\0\xff", WITH_KEY.key, None]


def test_the_csv_export_of_privacyidea_warns_of_revoked_tokens(tmp_path: Path) -> None:
    file = read(tmp_path / "export", f"anna@corp, HOTP0001, {secret('anna').hex()}, hotp, 6".encode())
    assert ["revoked" in each for each in file.warnings] == [True]


def test_a_folder_has_one_file_for_each_user(tmp_path: Path) -> None:
    files = {
        "anna.db": multiotp("anna", key="own"),
        "bert.db": multiotp("bert", algorithm="totp", time_interval=30, last_login=3000, delta_time=-60),
        "cora.db": multiotp("cora", desactivated=1),
        "dirk": google("dirk", "HOTP_COUNTER 7"),
        "emma": google("emma", "DISALLOW_REUSE 41 42", "STEP_SIZE 60", "TIME_SKEW 2", "TOTP_AUTH"),
        "notes.txt": b"hello\n",
    }
    for name, data in files.items():
        (tmp_path / name).write_bytes(data)
    (tmp_path / "zoe").symlink_to(tmp_path / "emma")
    file = read_folder(tmp_path, TokenMapping(password="own"))
    assert valid(file.found) == [
        FoundToken(1, secret("anna"), "anna", type=TYPES["hotp"], period_s=0, counter=3),
        FoundToken(2, secret("bert"), "bert", last_step=100, drift_steps=-2),
        FoundToken(4, secret("dirk"), "dirk", type=TYPES["hotp"], period_s=0, counter=7),
        FoundToken(5, secret("emma"), "emma", period_s=60, last_step=42, drift_steps=2),
    ]
    assert [file.labels[each.line] for each in file.found if isinstance(each, Problem)] == ["notes.txt", "zoe"]
    assert ([each.line for each in file.left_behind], valid(file.found)[0].pin) == ([3], "2468")


def test_a_file_in_a_home_directory_belongs_to_its_user(tmp_path: Path) -> None:
    (tmp_path / "anna").mkdir()
    assert valid(read(tmp_path / "anna/.google_authenticator", google("anna", "TOTP_AUTH")).found)[0].user == "anna"


def test_keycloak_secrets_are_text_unless_an_encoding_is_named(tmp_path: Path) -> None:
    in_base32 = b32encode(secret("bert")).decode()
    file = read(
        tmp_path / "realm.json",
        keycloak(
            ("anna", True, secret("anna").decode(), {"subType": "hotp", "counter": 4}),
            ("bert", True, in_base32, {"secretEncoding": "BASE32"}),
            ("cora", False, secret("cora").decode(), {}),
        ),
    )
    assert file.found == [
        FoundToken(1, secret("anna"), "anna", type=TYPES["hotp"], period_s=0, counter=4),
        FoundToken(2, secret("bert"), "bert"),
    ]
    assert [file.labels[each.line] for each in file.left_behind] == ["cora"]


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    cluster = Cluster.start(tmp_path / "cluster", "--nodes", "1")
    yield cluster
    cluster.close()


@pytest.mark.timeout(240)
def test_moved_users_sign_in_with_their_pin_and_next_code(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    run = Typed(tmp_path, cluster.directory / "client.toml", monkeypatch, capsys)
    step = int(time.time()) // 30
    others = [
        entry("bert", "totp", "1357", counter=step + 1),
        entry("bert2", pin="8642", info={"last_auth": "2026-01-01 10:00:00.5+0000"}, user=entry("bert")["user"]),
        entry("dirk", revoked=True),
        entry("finn", rollout_state="verify"),
        entry("gina", "sms", info={"phone": "+4915112345678"}),
        entry("hugo", "sms", info={"phone": "+4915112345679"}),
    ]
    (tmp_path / "tokens.pi").write_bytes(encrypted(entry("anna", pin="2468", counter=25), *others))
    (tmp_path / "tokens.key").write_bytes(KEY)
    (tmp_path / "ida.db").write_bytes(multiotp("ida"))
    move = "token import tokens.pi --key tokens.key"
    run("user add hugo --phone +4915112345670")
    run(move, 1)
    assert "ANNA: its user does not exist" in run.notes
    planned = json.loads(run(f"{move} --create-users --dry-run --json"))
    assert planned["plan"] == {"added": 4, "users added": 4, "PINs added": 2, "phone numbers added": 1}
    assert "not imported, since revoked in privacyIDEA: DIRK" in planned["doubts"]
    assert any("oath_pin required" in each for each in planned["doubts"])
    assert "anna" not in run("user list")

    run("settings set oath_pin required")
    run(f"{move} --create-users")
    run("token import ida.db --create-users")
    attempts = [
        ("anna", f"2468{code('anna', 24)}", 1),
        ("anna", f"1357{code('anna', 25)}", 1),
        ("anna", f"2468{code('anna', 25)}", 0),
        ("anna", f"2468{code('anna', 26)}", 0),
        ("bert", f"8642{code('bert', step + 1)}", 1),
        ("bert", f"8642{code('bert2', 0)}", 0),
        ("dirk", code("dirk", 0), 1),
        ("ida", f"2468{code('ida', 3)}", 0),
    ]
    for user, passcode, exit_code in attempts:
        run(f"verify {user} {passcode}", exit_code)
    assert "pending" in run("token list finn")
    assert ("+4915112345678" in run("user show gina"), "+4915112345670" in run("user show hugo")) == (True, True)

    (tmp_path / "tokens.pi").write_bytes(encrypted(entry("anna", active=False), *others))
    again = json.loads(run(f"{move} --json"))
    assert again["plan"] == {"unchanged": 3, "disabled": 1}
    run(f"verify anna 2468{code('anna', 27)}", 1)
