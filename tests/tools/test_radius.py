"""`watchword radius --check` asks the cluster for what the configuration can't show."""

from pathlib import Path

import pytest

from cluster.services.errors import CallError, ErrorKind
from tests.support.client.fake_cluster import FakeCluster
from tools.main import run


def test_check_finds_a_certificate_with_which_nobody_would_get_in(
    fake_cluster: FakeCluster, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """The server asks for the role only at the first sign-in of a person without a token."""
    (node,) = fake_cluster.start(1)
    for name in ("state.key", "secret"):
        (tmp_path / name).write_text("0123456789abcdef0123456789abcdef")
        (tmp_path / name).chmod(0o600)
    options = {
        "listen": '["127.0.0.1:1812"]',
        "profile": f'"{fake_cluster.profile_path().absolute()}"',
        "state_key": '"file:state.key"',
    }
    client = '[[clients]]\nname = "vpn"\naddresses = ["127.0.0.1"]\nsecret = "file:secret"\npassword = "radius"\n'
    upstream = '[upstream]\nservers = ["127.0.0.1:1645"]\nsecret = "file:secret"\n'
    text = "".join(f"{name} = {value}\n" for name, value in options.items()) + client
    config = tmp_path / "radius.toml"

    def check(option: str) -> int:
        config.write_text(f"{text}{option}{upstream}")
        return run(["radius", "--config", str(config), "--check"])

    for call in ("GetEnrollment", "GetUser", "Exempt"):
        node.answers[call] = [CallError(ErrorKind.NOT_ALLOWED, "client/radius", "frontend", "exemptions")]
    assert check("") == 0
    assert node.asked("GetUser") == []
    for option in ("require_token = false\n", 'exempt_networks = ["192.0.2.0/24"]\n'):
        assert check(option) == 2
        assert "--role frontend --role exemptions" in capsys.readouterr().err
    node.stop()
    assert check("require_user_match = false\n") == 0, "the cluster may not run yet"
    assert "warning" not in capsys.readouterr().err
    (tmp_path / "secret").write_text("0123456789abcdef0123456789abcdef ")  # as cmd's echo writes it
    assert (check(""), "the secret of vpn has a space" in capsys.readouterr().err) == (0, True)
    assert run(["radius", "--config", str(config), "--check", "--json"]) == 0
    assert "secret_has_spaces" in capsys.readouterr().err
    for secret in ("*****", "$ANSIBLE_VAULT;1.1;AES256\n6231\n"):
        (tmp_path / "secret").write_text(secret)
        assert (check(""), "masked or encrypted" in capsys.readouterr().err) == (2, True)
    (tmp_path / "secret").write_text("a phrase of several words\r\n\x1a")
    assert (check(""), capsys.readouterr().err) == (0, "")
    (tmp_path / "secret").write_text("“0123456789abcdef0123456789abcdef”")
    assert (check(""), "not printable ASCII" in capsys.readouterr().err) == (0, True)
