"""Builds the programs of docs/program-site-users.md outside the checkout, each behind the terminal of the examples.

Each function takes an empty folder, and returns the command that runs the program beside the folder `shop`.
"""

import json
import re
import shutil
import tomllib
from pathlib import Path

from werkzeug.security import generate_password_hash

from tests.examples.programs import EXAMPLES
from tests.support.client.libraries import CHECKOUT, CLIENTS, go_program, run
from tests.support.command_lines import DOCS, block_of
from tests.support.node_packages import locked_modules, node_js
from tests.support.packaging.environments import Environment, wheel

DEBIANS_GO = Path("/usr/share/gocode")
OFFLINE_GO = {"GOPROXY": "off", "PATH": "/usr/bin:/bin"}
PYTHON_TERMINAL = """
class Screen:
    def show(self, text):
        print(text)

    def ask(self, label):
        return input(f"{label}: ")

screen = Screen()
while True:
    accepted = admits(screen.ask("Username"), screen.ask("IP address"), screen)
    screen.show("Accepted." if accepted else "Rejected.")
"""
# A browser for the Flask example, in the shape of the guide's function.
FLASK_BROWSER = """
import os, re
os.environ["FLASK_SECRET_KEY"] = "for tests"
from app import app

def admits(user, ip_address, screen):
    browser = app.test_client()
    page = browser.post("/", data={"Username": user, "Password": "example"}, follow_redirects=True)
    if "Enter your code." in page.text:
        page = browser.post("/second-factor", data={"Code": screen.ask("Code")}, follow_redirects=True)
    if page.status_code not in (200, 403):
        screen.show(page.status)
    for notice in re.findall("<p>((?:We emailed|You used).*?)</p>", page.text):
        screen.show(notice)
    return f"Hello, {user}." in browser.get("/").text
"""
NODE_EXPORT = "export const signIn = (_client, ...rest) => admits(...rest)\n"
GO_FUNCTION = """package main
import ("context"; "log"; "watchword")
type Screen interface {{ Show(text string); Ask(label string) string }}
func SignIn(_ context.Context, _ *watchword.Client, user, ip string, screen Screen) (bool, error) {{
{}
defer client.Close()
return admits(user, ip, screen)
}}"""
TYPESCRIPT = """
import { Client, UnavailableError, type Verification } from 'watchword-client'
const client = await Client.open('shop')
const verified = await client.verify({ user: 'anna', passcode: '1' })
export const accepted: boolean = verified.accepted && verified.method !== 'RECOVERY_CODE' && await client.hasQuorum()
export const reasonOf = (error: unknown): string => error instanceof UnavailableError ? error.reason : ''
// Programs for release 0.9.0 may rely on these.
export const challenge: Verification = await client.await({ challengeId: '1' })
export const made: Verification = { accepted: false, advice: '', groups: [] }
// @ts-expect-error
await client.verify({ user: 'anna' })
"""


def run_as_printed(beginning, folder, **variables):
    (command,) = re.findall(f"`({beginning} .*?)`", (DOCS / "program.md").read_text())
    run("bash", "-euc", command, cwd=folder, CHECKOUT=str(CHECKOUT), **variables)


def installed_python(folder):
    """An interpreter that has the client's own distribution, and nothing of the server."""
    source = shutil.copytree(CHECKOUT / "watchword", folder / "source", ignore=shutil.ignore_patterns("__pycache__"))
    needed = tomllib.loads((source / "pyproject.toml").read_text())["project"]["dependencies"]
    environment = Environment(folder / "venv", *needed, "flask", "segno", "pytest")
    environment.install(wheel(source, folder))
    return environment.python


def in_python(folder, python):
    (folder / "main.py").write_text(block_of("program-site-users.md", "python") + PYTHON_TERMINAL)
    return [python, "-u", "main.py"]


def in_flask(folder, python):
    shutil.copy(EXAMPLES / "flask-site-users/app.py", folder)
    hashed = generate_password_hash("example", "pbkdf2:sha256:1")
    (folder / "passwords.json").write_text(json.dumps({"anna": hashed, "nobody": hashed}))
    (folder / "main.py").write_text(FLASK_BROWSER + PYTHON_TERMINAL)
    return [python, "-u", "main.py"]


def in_node(folder):
    compiler = locked_modules(CLIENTS / "node") / ".bin/tsc"
    shutil.copytree(EXAMPLES / "node", folder, dirs_exist_ok=True)
    run_as_printed("npm install", folder, npm_config_ignore_scripts="true", npm_config_audit="false")
    (folder / "sign-in.js").write_text(block_of("program-site-users.md", "js") + NODE_EXPORT)
    (folder / "typed.ts").write_text(TYPESCRIPT)
    options = {"strict": True, "noEmit": True, "module": "nodenext", "types": [], "lib": ["es2026"]}
    (folder / "tsconfig.json").write_text(json.dumps({"compilerOptions": options}))
    run(compiler, cwd=folder)
    return [node_js(), "main.js"]


def in_go(folder):
    shutil.copytree(EXAMPLES / "go", folder, dirs_exist_ok=True)
    (folder / "signin.go").write_text(GO_FUNCTION.format(block_of("program-site-users.md", "go")))
    return go_program(folder)


def in_a_go_module(folder):
    """Debian's sources take the place of the modules that Go would download."""
    in_go(folder)  # this installs them
    shutil.rmtree(folder / "home")
    run_as_printed("go mod init", folder, **OFFLINE_GO)
    for name in (
        *(f"google.golang.org/{module}" for module in ("grpc", "protobuf", "genproto")),
        *(f"golang.org/x/{module}" for module in ("net", "sys", "text")),
        *("github.com/golang/protobuf", "github.com/BurntSushi/toml"),
    ):
        ignored = shutil.ignore_patterns("go.mod", "*_test.go", "testdata", "ads", "cloud")
        copy = shutil.copytree(DEBIANS_GO / "src" / name, folder.parent / name, ignore=ignored)
        (copy / "go.mod").write_text(f"module {name}\ngo 1.19\n")
        run("go", "mod", "edit", f"-replace={name}={copy}", cwd=folder, **OFFLINE_GO)
    run_as_printed("go mod edit", folder, **OFFLINE_GO)
    run("go", "build", "-trimpath", "-o", "module", cwd=folder, **OFFLINE_GO)
    return ["./module"]
