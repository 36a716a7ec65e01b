"""The HTTP API of `watchword up --web`: the manual's scripts, and schemathesis with our own document."""

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.debian_packages import program
from tests.support.end_to_end.fixtures import start
from tests.support.end_to_end.json_output import watchword
from tests.support.end_to_end.running import SECRET, WAIT_S, code

__all__ = ["start"]

MANUAL = Path(__file__).parents[2] / "docs" / "api.md"
pytestmark = pytest.mark.timeout(600)


def environment_of(cluster):
    """What the manual's examples need, with a new key."""
    addresses = json.loads((cluster.directory / "web" / "addresses.json").read_text())
    key = watchword(cluster, "api-key", "add", "script", "--role", "operator", "--role", "frontend")["key"]
    own = {
        "WATCHWORD_URL": addresses["base"],
        "WATCHWORD_KEY": key,
        "CURL_CA_BUNDLE": str(cluster.directory / "ca.pem"),
    }
    return {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")} | own


def example(language):
    return re.search(rf"```{language}\n(.*?)```", MANUAL.read_text(), re.DOTALL)[1]


def run(*command, environment=None, within_s=WAIT_S, directory=None):
    return subprocess.run(
        command, env=environment, cwd=directory, capture_output=True, text=True, check=False, timeout=within_s
    )


def test_the_manuals_curl_script_works_until_its_key_is_revoked(start):
    for name in ("curl", "jq", "oathtool"):
        program(name, name)
    cluster = start("--nodes", "1", "--web")
    environment = environment_of(cluster)
    done = run("sh", "-c", example("sh"), environment=environment)
    assert done.returncode == 0, done.stderr
    assert done.stdout.splitlines()[:2] == ["carol", "DECISION_ACCEPT"]
    assert re.search(r'^"carol",.*"app"', done.stdout, re.MULTILINE), done.stdout
    assert "user_added" in json.dumps(watchword(cluster, "events", "search", "--client", "key/script"))

    watchword(cluster, "api-key", "revoke", "script")
    assert [each["state"] for each in watchword(cluster, "api-key", "list")["keys"]] == ["revoked"]
    done = run("sh", "-c", example("sh"), environment=environment)
    assert done.returncode != 0
    assert "401" in done.stderr
    assert "is revoked" in done.stderr


@pytest.mark.long
def test_the_manuals_sign_in_script_works_over_https(start):
    cluster = start("--nodes", "1", "--web")
    environment = environment_of(cluster)
    watchword(cluster, "user", "add", "erin")
    watchword(cluster, "token", "add", "erin", "--type", "hotp", "--secret", SECRET)
    added = watchword(cluster, "application", "add", "shop", "--program", "--password-checked", "--api-key")
    environment |= {"WATCHWORD_KEY": added["secret"], "SSL_CERT_FILE": environment["CURL_CA_BUNDLE"]}
    command = (sys.executable, "-I", MANUAL.parent / "examples/http/sign_in.py", "erin", "192.0.2.7")
    for status in (0, 1):  # a code works once
        done = subprocess.run(
            command, env=environment, input=code(0), capture_output=True, text=True, check=False, start_new_session=True
        )
        assert (done.returncode, "Traceback" in done.stderr) == (status, False), done.stderr


@pytest.mark.long
@pytest.mark.timeout(900)
def test_whatever_schemathesis_generates_gets_a_documented_response(start, tmp_path):
    """It has an environment of its own, since its pytest plug-in would slow down the start of every test run."""
    tools, pinned = tmp_path / "tools", Path(__file__).with_name("requirements-schemathesis.txt")
    subprocess.run([sys.executable, "-m", "venv", tools], check=True)
    subprocess.run([tools / "bin/pip", "install", "-q", "--no-compile", "--require-hashes", "-r", pinned], check=True)
    cluster = start("--nodes", "1", "--web")
    environment = environment_of(cluster)
    checks = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance"
    done = run(
        *(tools / "bin/schemathesis", "run", f"{environment['WATCHWORD_URL']}/api/v1/openapi.json"),
        *("--header", f"Authorization: Bearer {environment['WATCHWORD_KEY']}"),
        *("--tls-verify", environment["CURL_CA_BUNDLE"], "--checks", checks, "--phases", "coverage,fuzzing"),
        *("--max-examples", "40", "--seed", "1", "--no-shrink", "--suppress-health-check", "all"),
        environment=environment,
        within_s=500,
        directory=tmp_path,
    )
    assert done.returncode == 0, done.stdout[-8000:] + done.stderr
    assert "call_failed" not in cluster.log(1)
