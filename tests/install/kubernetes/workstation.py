"""An administrator's shell with kubectl and Helm, which types the blocks of docs/kubernetes.md."""

import json
import re
import subprocess
import sys
import time
from contextlib import contextmanager
from pathlib import Path

from tests.install.bases import ROOT
from tests.install.machines import wait_for
from tests.install.terminal import from_manual

HERE, WATCHWORD = Path(__file__).parent, Path(sys.executable).with_name("watchword")
CLIENT_TIMEOUT_S = 10
SECRET_PROBLEM = "mounted_secret_wrong"
# There is no Docker here. tests/install/test_containers.py runs the manual's command for a new key.
NEW_KEY = f'new_key() {{ {WATCHWORD} key new "${{made:=$(mktemp -up .)}}" >&2 && cat "$made"; }}'
# A command with a here-document, or a line with those that continue it after &&.
COMMAND = re.compile(r"^.*<<END\n(?:.*\n)*?END$|^(?:.*&&\n)*.+", re.MULTILINE)


class Workstation:
    def __init__(self, lab, folder):
        self.lab = lab
        self.folder = folder
        self.release = "watchword"
        self.passphrase = ""
        self.radius_secret = ""
        (folder / "packaging").symlink_to(ROOT / "packaging")

    def attempt(self, script, stdin=""):
        own_names = f"RELEASE={self.release} IMAGE=watchword:new SHARED_CLASS=shares"
        names = from_manual("kubernetes.md", "names"), NEW_KEY, own_names
        command = ["env", f"LAB={self.lab}", HERE / "cluster.sh", "run", "bash", "-ec", "\n".join((*names, script))]
        return subprocess.run(
            command, cwd=self.folder, input=stdin, capture_output=True, text=True, timeout=900, check=False
        )

    def run(self, script, stdin=""):
        done = self.attempt(script, stdin)
        assert done.returncode == 0, f"{script}\n{done.stdout[-3000:]}\n{done.stderr[-3000:]}"
        return done.stdout

    def follow(self, block, stdin="", old="", new=""):
        """Each command must succeed, which `set -e` doesn't ensure for a list with &&."""
        commands = COMMAND.findall(from_manual("kubernetes.md", block).replace(old, new))
        screen = self.run("\n".join(f"{command}\ntest $? = 0" for command in commands), stdin)
        print(f"\n{time.strftime('%X')} {block}:\n{screen}")  # noqa: T201
        return screen

    def enter(self, namespace):
        self.run(f"kubectl create namespace {namespace}; kubectl config set-context --current --namespace {namespace}")
        self.run(f"kubectl label namespace {namespace} pod-security.kubernetes.io/enforce=restricted")

    def delete_pods(self, names):
        """kubectl's own wait can miss the end of a pod that is recreated at once."""
        uids = self.run(f"kubectl get pod {names} --no-headers --output custom-columns=:metadata.uid").split()
        self.run(f"kubectl delete pod --wait=false {names}")
        listing = "kubectl get pod --output custom-columns=:metadata.uid"
        wait_for(lambda: {*uids}.isdisjoint(self.run(listing).split()), f"the end of {names}", 180, 1)

    def answer(self, words):
        return json.loads(self.attempt(f"ww {words} --json").stdout or "{}")

    def within(self, host):
        """Return the words that run a command on a host outside the cluster."""
        return "env", f"LAB={self.lab}", str(HERE / "cluster.sh"), "run", "ip", "netns", "exec", host

    def pods(self):
        """Return the Kubernetes objects of the site's pods, by name."""
        listed = json.loads(self.run("kubectl get pod --selector app.kubernetes.io/name=$RELEASE --output json"))
        return {pod["metadata"]["name"]: pod for pod in listed["items"]}

    def refresh_secrets(self):
        """Any change to a pod makes the kubelet update its mounted Secrets, which otherwise takes a minute or more."""
        self.run(f"kubectl annotate pod --all --overwrite refreshed={time.time_ns()}")

    def add_to_site(self, text):
        self.run("ww site apply /dev/stdin", f"{self.run('ww site show')}\n{text}\n")

    def until_whole(self, count=3):
        def is_whole():
            return [each["voter"] and each["serving"] for each in self.answer("status").get("nodes", ())] == [
                True
            ] * count

        wait_for(is_whole, f"{count} voters", 400, 5)

    def until_healthy(self):
        deadline = time.monotonic() + 180
        while (done := self.attempt("ww status --check")).returncode:
            assert time.monotonic() < deadline, done.stdout + done.stderr
            time.sleep(5)

    def note_passphrase(self, screen):
        self.passphrase = re.search(r"Passphrase: +(.+)", screen)[1]

    def decide(self, user, passcode):
        """Return the answer that the front end's pod gets."""
        verify = f"watchword verify {user} {passcode} --profile /shop/client.toml --json"
        done = self.attempt(f"kubectl exec --namespace shop shop -- {verify}")
        assert done.stdout, done.stderr
        return json.loads(done.stdout)["decision"]

    # The front end

    def start_front_end(self):
        self.run(f"kubectl exec -i watchword-0 -- /opt/watchword/.venv/bin/python - enroll <{HERE}/front_end.py")
        self.follow("program")
        self.run(f"kubectl create configmap shop --namespace shop --from-file {HERE}/front_end.py")
        self.run(f"kubectl apply --filename {HERE}/front-end.yaml")
        self.until_signing_in()

    def sign_ins(self, since):
        """The start, the user, the code and the outcome of each."""
        log = self.attempt(f"kubectl logs --namespace shop shop --since {time.time() - since + 1:.0f}s").stdout
        rows = [each.split(" ", 3) for each in log.splitlines() if each[:1].isdigit()]
        return [each for each in rows if float(each[0]) >= since]

    def until_signing_in(self):
        began = time.time()
        wait_for(lambda: [each[3] for each in self.sign_ins(began)[-30:]] == ["ACCEPT"] * 30, "sign-ins", 300, 3)

    @contextmanager
    def without_a_failed_sign_in(self):
        began = time.time()
        yield
        ended = time.time()
        wait_for(lambda: self.sign_ins(ended + CLIENT_TIMEOUT_S + 1), "the last answers", 60, 3)
        rows = self.sign_ins(began)
        failed = [each for each in rows if each[3] != "ACCEPT"]
        print(f"{len(failed)} of {len(rows)} sign-ins failed in {ended - began:.0f} s")  # noqa: T201
        assert not failed, (failed[:3], failed[-1])
        assert len(rows) >= 10 * (ended - began)
