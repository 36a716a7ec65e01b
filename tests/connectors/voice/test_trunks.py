"""Which trunk calls, with which number; and what a wrong configuration is told."""

import shutil
import tomllib
from pathlib import Path

import pytest

from connectors.errors import ConfigurationError
from connectors.languages import LANGUAGES, list_built_in_files
from connectors.voice import configuration
from connectors.voice.configuration import Configuration, load_configuration
from connectors.voice.messages import Closed
from connectors.voice.options import AnswerOptions, Options, TrunkOptions
from connectors.voice.prompts import PARTS, Prompts
from connectors.voice.trunks import Trunk, caller_id_of, format_for_trunk, outcome_of, trunks_for
from watchword.v1 import errands_pb2 as errands
from watchword.v1.challenges_pb2 import OUTCOME_BUSY, OUTCOME_NO_ANSWER

ALL = Trunk(TrunkOptions("all.example.org", caller_id="+493010"), "")
GERMAN = Trunk(TrunkOptions("de.example.org", countries=("DE", "AT")), "")
FAILED = Trunk(TrunkOptions("failed.example.org"), "", failed_s=950.0)


def test_a_trunk_for_the_country_comes_first_and_one_that_failed_last() -> None:
    trunks = (FAILED, ALL, GERMAN)
    assert trunks_for(trunks, "DE", 1_000.0) == [GERMAN, ALL, FAILED]
    assert trunks_for(trunks, "FR", 1_000.0) == [ALL, FAILED]
    assert trunks_for(trunks, "FR", 1_020.0) == [FAILED, ALL], "it has had a minute"


def test_one_call_tries_whether_a_trunk_works_again() -> None:
    trunk = Trunk(TrunkOptions("pbx.example.org"), "")
    trunk.fail("503", 1_000.0)
    assert trunks_for((trunk, ALL), "DE", 1_060.0) == [trunk, ALL]
    trunk.try_again(1_060.0)
    assert trunks_for((trunk, ALL), "DE", 1_061.0) == [ALL, trunk], "others do not wait for it"
    trunk.works()
    assert trunks_for((trunk, ALL), "DE", 1_061.0) == [trunk, ALL]


def test_the_caller_id_is_that_of_the_application_the_country_or_the_trunk() -> None:
    by_country, by_application = {"AT": "+431"}, {"VPN": "+4930999"}
    options = Options(
        profile="", trunk=(ALL.options,), caller_id_by_country=by_country, caller_id_by_application=by_application
    )
    assert caller_id_of(options, ALL, "AT", "vpn") == "+4930999"
    assert caller_id_of(options, ALL, "AT", "mail") == "+431"
    assert caller_id_of(options, ALL, "DE", "") == "+493010"


def test_a_registered_extension_calls_under_its_own_name() -> None:
    extension = Trunk(TrunkOptions("pbx.example.org", user="200", register=True), "")
    assert extension.agent("+493010") == extension.agent()
    assert (extension.agent().user, ALL.agent("+493010").user) == ("200", "+493010")


def test_numbers_and_answers_are_as_the_trunk_has_them() -> None:
    assert format_for_trunk("+493012345x12,3", "00") == ("00493012345", "12,3")
    assert outcome_of(Closed(1, 486), AnswerOptions(), has_rung=False) == OUTCOME_BUSY
    assert outcome_of(Closed(1, 486), AnswerOptions(busy=(600,)), has_rung=False) is None


@pytest.mark.parametrize(
    ("status", "reason", "has_rung", "outcome"),
    [
        (403, "Forbidden,Q.850;cause=21", False, OUTCOME_BUSY),
        (403, 'Forbidden,Q.850 ;cause=21 ;text="Call rejected"', True, OUTCOME_BUSY),
        (403, "Forbidden", True, OUTCOME_NO_ANSWER),
        (607, "Unwanted", True, OUTCOME_NO_ANSWER),
        (403, "Forbidden", False, None),
        (503, "Service Unavailable,Q.850;cause=34", True, None),
        (0, "Connection reset by peer", True, None),
    ],
)
def test_a_declined_call_is_no_fault_of_the_trunk(
    status: int, reason: str, has_rung: bool, outcome: int | None
) -> None:
    assert outcome_of(Closed(1, status, reason), AnswerOptions(), has_rung=has_rung) == outcome


def test_from_user_stays_when_there_is_a_caller_id() -> None:
    agent = Trunk(TrunkOptions("pbx.example.org", user="200", from_user="200"), "").agent("+493010")
    assert (agent.user, agent.login) == ("200", "200")


def loaded(folder: Path, trunk: str, top: str = "", server: str = "pbx.example.org") -> Configuration:
    path = folder / "voice.toml"
    path.write_text(f'profile = "client.toml"\n{top}\n[[trunk]]\nserver = "{server}"\n{trunk}\n')
    return load_configuration(path)


@pytest.mark.parametrize(
    ("trunk", "complaint"),
    [
        ('public_address = "nat.example.org"', "not an IPv4 address"),
        ('user = "200"\nregister = true\nfrom_user = "201"', "always calls as its user"),
        ('media_networks = ["203.0.113.7/24"]', "is not a network"),
        ("srtp = true", "in plain text without TLS"),
        ("register = true", "register needs a user"),
        ('caller_id = "Example Ltd"', "caller_id"),
    ],
)
def test_a_trunk_that_could_not_work_is_refused(tmp_path: Path, trunk: str, complaint: str) -> None:
    with pytest.raises(ConfigurationError, match=complaint):
        loaded(tmp_path, trunk)


@pytest.mark.parametrize(
    ("top", "complaint"),
    [
        ('address = "203.0.113.7"', "not an IP address of this machine"),
        *((f'rtp_ports = "{ports}"', "not a range") for ports in ("20000", "20000-20008", "80-2000", "65000-66000")),
    ],
)
def test_addresses_and_ports_that_could_not_work_are_refused(tmp_path: Path, top: str, complaint: str) -> None:
    with pytest.raises(ConfigurationError, match=complaint):
        loaded(tmp_path, "", top)


@pytest.mark.parametrize("password", ['not"secret', "not\\secret"])
def test_a_password_that_the_library_would_misread_is_refused(tmp_path: Path, password: str) -> None:
    (tmp_path / "password").touch(0o600)
    (tmp_path / "password").write_text(password)
    with pytest.raises(ConfigurationError, match="double quote or a backslash") as refusal:
        loaded(tmp_path, 'password = "file:password"')
    assert "secret" not in refusal.value.message


def test_tls_trusts_the_systems_authorities_by_default(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "system.pem").touch()
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "system.pem"))
    assert loaded(tmp_path, 'transport = "tls"').begin.ca_file == str(tmp_path / "system.pem")


def test_tls_needs_a_ca_file_if_the_system_has_none(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "missing.pem"))
    with pytest.raises(ConfigurationError, match="could not be checked"):
        loaded(tmp_path, 'transport = "tls"')


def test_each_process_has_its_own_ports(tmp_path: Path) -> None:
    two = loaded(tmp_path, "", 'port = 5070\nrtp_ports = "20000-20199"\nprocesses = 2')
    ports = [(begin.port, begin.rtp_ports) for begin in map(two.begin_of, (0, 1))]
    assert ports == [(5070, (20_000, 20_099)), (5072, (20_100, 20_199))]
    assert loaded(tmp_path, "", "processes = 2").begin_of(1).port == 0


def test_a_name_in_the_hosts_file_needs_no_dns(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "hosts").write_text("# 127.0.0.1 far\n127.0.1.1 office PBX # far\n192.0.2.1 far\n")
    monkeypatch.setattr(configuration, "HOSTS", tmp_path / "hosts")
    here, far = (loaded(tmp_path, "", server=server) for server in ("pbx:5070", "far"))
    assert (here.begin.address, here.trunks[0].proxy) == ("127.0.0.1", "127.0.1.1:5070")
    assert (far.begin.address, far.trunks[0].proxy) == ("", "far:5060")


@pytest.mark.parametrize(("server", "address"), [("127.0.0.1:5070", "127.0.0.1"), ("pbx.example.org", "")])
def test_a_pbx_on_the_same_machine_is_called_from_there(tmp_path: Path, server: str, address: str) -> None:
    path = tmp_path / "voice.toml"
    path.write_text(f'profile = "client.toml"\n[[trunk]]\nserver = "{server}"\n')
    assert load_configuration(path).begin.address == address


def test_the_manuals_example_is_valid(tmp_path: Path) -> None:
    (tmp_path / "password").touch(0o600)
    (tmp_path / "password").write_text("not-a-secret")
    (tmp_path / "voice.toml").write_text((LANGUAGES.parent / "docs/examples/voice.toml").read_text())
    assert load_configuration(tmp_path / "voice.toml").trunks


def test_each_language_has_all_parts_and_a_known_voice() -> None:
    origins = (LANGUAGES / "README.md").read_text(encoding="utf-8")
    for tag, folder in list_built_in_files("calls").items():
        words = tomllib.loads((folder / "words.toml").read_text(encoding="utf-8"))
        assert set(words) == {file.stem for file in folder.glob("*.wav")} == PARTS
        assert f"| `{tag}` |" in origins


def test_sounds_of_your_own_are_checked(tmp_path: Path) -> None:
    (tmp_path / "prompts" / "en").mkdir(parents=True)
    path = tmp_path / "voice.toml"
    path.write_text('profile = "client.toml"\nprompts = "prompts"\n[[trunk]]\nserver = "pbx.example.org"\n')
    assert load_configuration(path).prompts.find("hello", "en-GB", "")
    sound = tmp_path / "prompts" / "en" / "hello.wav"
    sound.write_bytes(b"RIFF")
    with pytest.raises(ConfigurationError, match="can't be played"):
        load_configuration(path)
    sound = sound.rename(sound.with_name("hello.mp3"))
    with pytest.raises(ConfigurationError, match=r"sox hello\.mp3"):
        load_configuration(path)
    sound.rename(sound.with_name("helo.wav"))
    with pytest.raises(ConfigurationError, match="no known name"):
        load_configuration(path)


def test_a_greeting_names_the_digit_and_may_be_the_applications_own(tmp_path: Path) -> None:
    sounds = list_built_in_files("calls")
    own = tmp_path / "applications" / "VPN" / "de" / "hello.wav"
    own.parent.mkdir(parents=True)
    shutil.copy(sounds["de"] / "hello.wav", own)
    prompts = Prompts(tmp_path, "en")
    for application, hello in (("vpn", own), ("mail", sounds["de"] / "hello.wav")):
        errand = errands.Errand(
            application=application, language="de-AT", expected=errands.EXPECTED_DIGIT, digit="4", pin=True
        )
        rest = [sounds["de"] / f"{part}.wav" for part in ("press", "4", "then-pin", "fraud")]
        assert list(map(Path, prompts.greeting(errand))) == [hello, *rest]
