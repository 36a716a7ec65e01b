"""Builds the programs of docs/program.md outside the checkout, and types into them as a user would.

Each one reads a line with `up` or `in` and a user, and then calls the printed sign-up or sign-in.
"""

import shutil

import pyotp

from tests.examples import guide
from tests.examples.programs import ACCEPTED, ASKS_CODE, EXAMPLES, Terminal
from tests.support.client.libraries import go_program
from tests.support.command_lines import block_of

PYTHON_TERMINAL = """
from watchword import WatchwordError

class Screen:
    def show(self, text):
        print(text)

    def ask(self, label):
        return input(f"{label}: ")

screen = Screen()
while True:
    action, user = screen.ask("Username").split()
    try:
        accepted = sign_in(user, screen) if action == "in" else sign_up(user, screen) is None
        print("Accepted." if accepted else "Rejected.")
    except WatchwordError as error:
        print(error.reason)
"""
NODE_TERMINAL = """
import { createInterface } from 'node:readline'
const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]()
const ask = async label => (process.stdout.write(`${label}: `), (await lines.next()).value)
const screen = { show: console.log, ask }
for (;;) {
  const [action, user] = (await ask('Username')).split(' ')
  const accepted = action === 'in' ? signIn(user, screen) : signUp(user, screen).then(() => true)
  console.log(await accepted.then(is => is ? 'Accepted.' : 'Rejected.', error => error.reason ?? error))
}
"""
GO_HEAD = 'package main\nimport ("bufio"; "context"; "errors"; "fmt"; "os"; "strings"; "watchword")\n'
GO_TERMINAL = """
type terminal struct{ *bufio.Scanner }
func (t terminal) Show(text string) { fmt.Println(text) }
func (t terminal) Ask(label string) string { fmt.Print(label, ": "); t.Scan(); return t.Text() }
func main() {
	client, err := watchword.Open("shop")
	if err != nil { panic(err) }
	screen := terminal{bufio.NewScanner(os.Stdin)}
	for {
		words, accepted := strings.Fields(screen.Ask("Username")), true
		if words[0] == "in" {
			accepted, err = signIn(context.Background(), client, words[1], screen)
		} else {
			err = signUp(context.Background(), client, words[1], screen)
		}
		var failed *watchword.Error
		if errors.As(err, &failed) { fmt.Println(failed.Reason) } else if accepted {
			fmt.Println("Accepted.")
		} else { fmt.Println("Rejected.") }
	}
}
"""
# A browser for the Flask example, in the shape of the guide's functions. It shows what the pages show.
FLASK_BROWSER = """
import html, os, re
os.environ["FLASK_SECRET_KEY"] = "for tests"
from app import app
from watchword import WatchwordError

def follow(path, user, screen):
    browser = app.test_client()
    assert 'name="Password"' in browser.get(path).text
    page = browser.post(path, data={"Username": user, "Password": "example"})
    while page.status_code == 200 and (form := re.search('action="(/code|/confirm)"', page.text)):
        if uri := re.search('href="(otpauth.*?)"><img alt="QR code" src="data:image/svg', page.text):
            screen.show(html.unescape(uri[1]))
        page = browser.post(form[1], data={"Code": screen.ask("Code")})
    if shown := re.search("Save these recovery codes: (.*?)<|(Wait .*? seconds)", page.text):
        screen.show(shown[1] or f"{shown[2]}.")
    if page.status_code == 409:
        raise WatchwordError("taken", reason="USER_EXISTS")
    if page.status_code == 403 and page.request.path == "/confirm":
        raise WatchwordError("wrong", reason="CODE_NOT_ACCEPTED")
    assert page.status_code in (200, 302, 403)
    return f"Hello, {user}." in browser.get("/").text

def sign_up(user, screen):
    assert follow("/sign-up", user, screen)

def sign_in(user, screen):
    return follow("/", user, screen)
"""


def in_python(folder, python):
    (folder / "main.py").write_text(block_of("program.md", "python") + PYTHON_TERMINAL)
    return [python, "-u", str(folder / "main.py")]


def in_flask(folder, python):
    shutil.copy(EXAMPLES / "flask/app.py", folder)
    (folder / "main.py").write_text(FLASK_BROWSER + PYTHON_TERMINAL)
    return [python, "-u", str(folder / "main.py")]


def in_node(folder):
    node, _ = guide.in_node(folder)
    (folder / "main.js").write_text(block_of("program.md", "js") + NODE_TERMINAL)
    return [node, str(folder / "main.js")]


def in_go(folder):
    (folder / "main.go").write_text(GO_HEAD + block_of("program.md", "go") + GO_TERMINAL)
    return go_program(folder)


async def begin(terminal: Terminal, action: str, user: str) -> str:
    assert await terminal.next() == "Username:"
    return await terminal.type(f"{action} {user}")


async def enroll(terminal: Terminal, uri: str, now_s: float) -> tuple[pyotp.TOTP, list[str]]:
    """Scan the QR code that was just shown. Returns the app and the recovery codes."""
    assert uri.startswith("otpauth://totp/shop:"), uri
    app = pyotp.parse_uri(uri)
    assert await terminal.next() == ASKS_CODE
    recovery_codes = (await terminal.type(app.at(int(now_s)))).split()
    assert len(recovery_codes) == 10, recovery_codes
    assert await terminal.next() == ACCEPTED
    return app, recovery_codes


async def sign_in(terminal: Terminal, user: str, code: str) -> str:
    assert await begin(terminal, "in", user) == ASKS_CODE
    return await terminal.type(code)
