"""The Python client, installed outside the checkout: in gunicorn with Flask and Django, in pytest, and with tracing."""

import json
import re
import shutil
import socket
import subprocess
import sys
import tomllib
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import count
from pathlib import Path

import httpx
import pytest
from werkzeug.security import generate_password_hash

from tests.examples.programs import EXAMPLES, ROOT
from tests.examples.shop import ADD_SHOP
from tests.support.client.libraries import run
from tests.support.end_to_end.running import COMMAND, SECRET_BYTES, WAIT_S, Cluster, code
from tests.support.long import long_except
from tests.support.packaging.environments import Environment, wheel
from watchword.blocking import BlockingClient
from watchword.profile import load_profile
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP

pytestmark = pytest.mark.timeout(600)
MODES = ["", "--threads 4", "--preload", "--preload --threads 4"]
DJANGO = """
import asyncio
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path
from watchword.blocking import BlockingClient
from watchword.profile import load_profile

client = BlockingClient(load_profile("shop/client.toml"))
def plain(request, user, code): return HttpResponse(client.verify(user, code).decision)
async def in_loop(request, user, code): return await asyncio.to_thread(plain, request, user, code)
urlpatterns = [path("plain/<user>/<code>", plain), path("async/<user>/<code>", in_loop)]
settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"])
app = get_wsgi_application()
"""
TRACED = """
import sys
from opentelemetry import trace
from opentelemetry.instrumentation.grpc import GrpcAioInstrumentorClient
from opentelemetry.instrumentation.utils import suppress_instrumentation
from opentelemetry.sdk.trace import SpanProcessor, TracerProvider
from watchword import BlockingClient, WatchwordError, load_profile

class Printer(SpanProcessor):
    def on_start(self, span, parent_context=None): print(span.name.split("/")[-1], span.parent is not None)

    def on_end(self, span):
        if span.name.endswith(("GetStatus", "GetUser")):
            print("ended", span.name, span.kind.name, span.status.status_code.name, *sorted(span.attributes.items()))

provider = TracerProvider()
provider.add_span_processor(Printer())
if sys.argv[1] == "own provider":
    GrpcAioInstrumentorClient().instrument(tracer_provider=provider)
else:
    trace.set_tracer_provider(provider)
if sys.argv[1] == "global provider":
    GrpcAioInstrumentorClient().instrument()
with BlockingClient(load_profile("shop/client.toml")) as client, client.stream() as verifier:
    with provider.get_tracer("shop").start_as_current_span("page"):
        client.verify("nobody", "1"), verifier.verify("nobody", "1"), client.get_status()
        try:
            client.get_user("nobody")
        except WatchwordError:
            pass
        with suppress_instrumentation():
            client.get_status()
"""
_numbers = count()


@pytest.fixture(scope="module")
def python(tmp_path_factory) -> Path:
    folder = tmp_path_factory.mktemp("installed")
    source = shutil.copytree(ROOT / "watchword", folder / "source", ignore=shutil.ignore_patterns("__pycache__"))
    needed = tomllib.loads((source / "pyproject.toml").read_text())["project"]["dependencies"]
    environment = Environment(folder / "venv", *needed, "flask", "django", "gunicorn", "gevent", "pytest", "pyotp")
    environment.install(wheel(source, folder))
    return environment.python


@contextmanager
def shop_in(folder: Path, *options: str):
    cluster = Cluster.start(folder / "cluster", "--nodes", "1", *options)
    try:
        run(*COMMAND, *ADD_SHOP, "--profile", "cluster/client.toml", cwd=folder)
        shutil.copy(EXAMPLES / "flask-site-users/app.py", folder)
        yield folder
    finally:
        cluster.close()


@pytest.fixture(scope="module")
def shop(tmp_path_factory):
    with shop_in(tmp_path_factory.mktemp("shop")) as folder:
        yield folder


def set_passwords(shop: Path, *users: str) -> None:
    hashed = generate_password_hash("example", "pbkdf2:sha256:1")
    (shop / "passwords.json").write_text(json.dumps(dict.fromkeys(users, hashed)))


@pytest.fixture
def users(shop: Path) -> list[str]:
    names = [f"user-{next(_numbers)}" for _ in range(6)]
    with BlockingClient(load_profile(shop / "cluster/client.toml")) as operator:
        for name in names:
            operator.add_user(name)
            operator.add_token(name, TOKEN_TYPE_HOTP, secret=SECRET_BYTES)
    set_passwords(shop, *names)
    return names


@contextmanager
def gunicorn(python: Path, shop: Path, mode: str, module: str = "app"):
    """Yields a function that opens a browser. No worker may crash or hang, not even at the end."""
    with socket.create_server(("127.0.0.1", 0)) as listening, (shop / "log").open("w") as log:
        url, number = f"http://127.0.0.1:{listening.getsockname()[1]}", listening.fileno()
        command = [
            python,
            "-m",
            "gunicorn",
            "--bind",
            f"fd://{number}",
            "--workers",
            "2",
            *mode.split(),
            f"{module}:app",
        ]
        variables = {"FLASK_SECRET_KEY": "for tests", "HOME": str(shop)}
        process = subprocess.Popen(command, cwd=shop, env=variables, stderr=log, pass_fds=[number])
    try:
        yield lambda: httpx.Client(base_url=url, follow_redirects=True, timeout=WAIT_S, trust_env=False, verify=False)
    finally:
        process.terminate()
        process.wait(WAIT_S)
    assert not re.search("SIGSEGV|SIGABRT|SIGKILL|TIMEOUT|Traceback", text := (shop / "log").read_text()), text


def with_password(browser: httpx.Client, user: str, password: str = "example") -> httpx.Response:
    return browser.post("/", data={"Username": user, "Password": password})


@pytest.mark.parametrize("mode", long_except(MODES, MODES[-1]))
def test_the_flask_example_signs_users_in(python, shop, users, mode: str) -> None:
    def sign_in(user: str) -> None:
        with browse() as browser:
            assert with_password(browser, user, "wrong").status_code == 403
            assert "Sign in." in browser.post("/second-factor", data={"Code": code(0)}).text
            for said in (f"Hello, {user}.", "Sign-in failed."):
                assert "Enter your code." in with_password(browser, user).text
                assert "Sign in." in browser.get("/").text
                assert said in browser.post("/second-factor", data={"Code": code(0)}).text

    with gunicorn(python, shop, mode) as browse, ThreadPoolExecutor(len(users)) as pool:
        list(pool.map(sign_in, users))
    assert f"Refused '{users[0]}': the code was rejected" in (shop / "log").read_text()


@pytest.mark.long
@pytest.mark.parametrize(
    ("mode", "at_import", "way_out"),
    [
        ("-k gevent", "", "call the HTTP API"),
        ("-k gevent --preload", "", "call the HTTP API"),
        ("--preload", "watchword.assess('alice')", "without --preload"),
    ],
)
def test_where_grpc_cannot_work_the_log_names_the_way_out(python, shop, users, mode, at_import, way_out) -> None:
    (shop / "changed.py").write_text(f"from app import app, watchword\n{at_import}")
    with gunicorn(python, shop, mode, "changed") as browse, browse() as browser:
        assert {with_password(browser, user).status_code for user in users} == {503}
        assert "Sign in." in browser.get("/").text
    assert way_out in (shop / "log").read_text()


@pytest.mark.long
@pytest.mark.parametrize("mode", [MODES[0], MODES[-1]])
def test_django_with_plain_and_async_views(python, shop, users, mode: str) -> None:
    (shop / "views.py").write_text(DJANGO)
    with gunicorn(python, shop, mode, "views") as browse, browse() as browser:
        for counter, view in enumerate(("plain", "async")):
            assert {browser.get(f"/{view}/{user}/{code(counter)}").text for user in users} == {"ACCEPT"}


@pytest.mark.long
def test_the_simulated_app_approves_and_a_new_user_gets_a_link(python, tmp_path: Path) -> None:
    set_passwords(tmp_path, "app-yes", "app-no", "new")
    with shop_in(tmp_path, "--web", "--phones", "--no-samples") as shop, gunicorn(python, shop, "") as browse:
        run(*COMMAND, "user", "add", "new", "--mail", "new@example.org", "--profile", "cluster/client.toml", cwd=shop)
        with browse() as browser:
            assert "We emailed you a link." in with_password(browser, "new").text
            for user in ("app-yes", "app-no"):
                page = with_password(browser, user)
                assert "Enter the number" in page.text
                while "Refresh" in page.headers:
                    page = browser.get("/second-factor")
                assert ("Hello" in browser.get("/").text) is (user == "app-yes")


def traced(shop, provider: str, **variables: str) -> list[str]:
    return sorted(run(sys.executable, "-c", TRACED, provider, cwd=shop, **variables).splitlines())


def test_both_transports_make_the_same_spans_and_shared_streams_are_in_no_callers_trace(shop) -> None:
    spans = traced(shop, "global provider")
    begun = {span for span in spans if not span.startswith("ended")}
    assert begun == {"page False", "Stream False", "VerifyStream False", "GetStatus True", "GetUser True"}
    assert spans.count("GetStatus True") == 1
    assert set(spans) == set(traced(shop, "own provider", WATCHWORD_GRPC_CORE="1"))


def test_a_program_that_does_not_trace_grpc_gets_no_spans_of_calls(shop) -> None:
    assert traced(shop, "not instrumented") == ["page False"]
