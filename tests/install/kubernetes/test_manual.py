"""The life of a site, by the commands of docs/kubernetes.md, while a pod in another namespace signs users in.

The tests run in order.
"""

import re
import shlex
import time
from contextlib import contextmanager
from itertools import count

from cluster.node.histories.pause_watch import LONG_PAUSE_MS
from tests.install.kubernetes.surroundings import CURL, S3_SERVER, copy_off_site, create_bucket
from tests.install.kubernetes.workstation import SECRET_PROBLEM, WATCHWORD
from tests.install.machines import wait_for
from tests.install.terminal import from_manual
from tests.support.end_to_end.running import SECRET, code

BUCKET = f"{S3_SERVER}/copies"
ANNAS_COUNTERS = count(step=21)  # each recovery skips 20 codes


def new_kit(admin, *former):
    """`former` is the passphrase of a kit to renew."""
    if former:
        stored = (admin.folder / "kit.txt").read_bytes()
        assert admin.attempt(from_manual("kubernetes.md", "renew"), "a wrong passphrase").returncode
        screen = admin.follow("renew", *former)
        assert stored in [each.read_bytes() for each in admin.folder.glob("kit.txt.*")]
    else:
        screen = admin.follow("kit", "the-readers-secret")
    admin.note_passphrase(screen)
    assert "a user signed in" in admin.follow("drill", admin.passphrase)
    assert admin.passphrase not in admin.run("kubectl logs $RELEASE-0")


def lose_volumes(admin, *numbers):
    pods = [f"watchword-{each}" for each in numbers]
    admin.run(f"kubectl delete pvc --wait=false {' '.join(f'data-{each}' for each in pods)}")
    admin.delete_pods(" ".join(pods))


@contextmanager
def recovering(admin):
    """Afterward, the same pod signs in, and a code that it has used before is refused."""
    used = code(next(ANNAS_COUNTERS))
    assert admin.decide("anna", used) == "ACCEPT"
    yield
    admin.until_whole()
    admin.until_signing_in()
    assert admin.decide("anna", used) == "REJECT"


def test_the_chart_installs_a_site_with_backups(admin):
    assert "AND THE BACKUPS" in admin.follow("install")
    admin.until_whole()
    wait_for(lambda: admin.answer("status")["recovery"]["period"], "a backup, which doesn't wait for the kit", 180, 3)
    assert "backups_without_key" in admin.attempt("ww status --check").stdout
    admin.note_passphrase(admin.follow("first-kit"))
    assert "backups_without_key" not in admin.attempt("ww status --check").stdout
    admin.start_front_end()
    admin.run(f"ww user add anna; ww token add anna --type hotp --secret {SECRET}")
    admin.follow("upgrade")


def test_a_kit_a_backup_and_a_drill(admin):
    create_bucket(admin, BUCKET)
    with admin.without_a_failed_sign_in():
        copy_off_site(admin, BUCKET)
        new_kit(admin)
    admin.until_healthy()


def test_a_deleted_leader_and_a_lost_volume(admin):
    with admin.without_a_failed_sign_in():
        admin.delete_pods(admin.answer("status")["leader"])
        admin.until_whole()
        lose_volumes(admin, 0)
        admin.until_whole()


def test_a_rehearsal_reaches_nothing_of_the_live_site(admin):
    admin.run("ww application add vpn --radius 192.0.2.1; ww backup create /backups/watchword")
    with admin.without_a_failed_sign_in():
        assert "Rehearsal passed" in admin.follow("rehearse", admin.passphrase)
        admin.delete_pods("rehearsal-0")

        def sockets():
            table = admin.attempt("kubectl exec rehearsal-0 -- sh -c 'cat /proc/net/tcp* /proc/net/udp*'").stdout
            return {(ip, int(port, 16)) for ip, port in re.findall(r"(?m)^ *\d+: (\w+):(\w+)", table)}

        wait_for(lambda: {1812, 7400} <= {port for _, port in sockets()}, "the rehearsal's services", 180, 3)
        assert {port for ip, port in sockets() if not ip.endswith("0100007F")} == {7402}, "only the probes"
        forward = shlex.quote(from_manual("kubernetes.md", "forward"))
        admin.run(f"setsid -f timeout 120 bash -c {forward} </dev/null >forward.log 2>&1")
        wait_for(lambda: "Forwarding" in (admin.folder / "forward.log").read_text(), "the forwarded port")
        assert "ACCEPT" in admin.run(f"{WATCHWORD} verify anna {code(20)} --profile throwaway/client.toml")
        assert "second_copy" not in admin.attempt("ww status --check").stdout, "the rehearsal has sent a notice"
        admin.follow("end-rehearsal")
    names = admin.run(f"kubectl exec watchword-0 -- ls /backups/watchword; {CURL} {BUCKET}")
    assert {*re.findall(r"(?m)(?:^|watchword-[0-9a-f]{8}-)(\d+)-", names)} == {"1"}


def assert_secret_is_not_blamed(admin):
    assert SECRET_PROBLEM not in admin.attempt("ww status --check").stdout


def test_the_key_is_rotated_at_the_third_attempt(admin):
    with admin.without_a_failed_sign_in():
        admin.follow("rotate", old="ww key rotate", new="exit 0 &&")
        assert_secret_is_not_blamed(admin)
        admin.follow("rotate", old="change nextKey=false", new="exit 0")
        assert_secret_is_not_blamed(admin)
        admin.delete_pods("watchword-0")
        admin.until_whole()
        admin.follow("rotate")
        assert_secret_is_not_blamed(admin)
    assert "kit_outdated" in admin.attempt("ww status --check").stdout
    new_kit(admin, admin.passphrase)


def test_the_site_grows_to_five_and_shrinks_only_on_purpose(admin):
    with admin.without_a_failed_sign_in():
        admin.follow("grow")
        admin.until_whole(5)
        forgetful = admin.attempt("helm upgrade $RELEASE $CHART --set image=$IMAGE,existingSecret=$RELEASE")
        assert "5 pods are running, and these values would leave 3" in forgetful.stderr, forgetful
        assert "a release of its own" in admin.attempt("change rehearsal=true").stderr
        admin.run("change")
        assert len(admin.pods()) == 5
        admin.follow("shrink")
        admin.until_whole()
    admin.until_healthy()


def test_two_volumes_are_lost(admin):
    with recovering(admin):
        lose_volumes(admin, 1, 2)
        wait_for(lambda: "has no node" in admin.attempt("kubectl exec watchword-1 -- watchword failover").stderr, "it")
        admin.follow("failover", old="failover", new="failover --yes")  # there is no terminal to answer at


def test_two_restores_in_a_row(admin):
    restorable_from = admin.answer("status")["recovery"]["period"]["from_ms"]
    times = [admin.run(f"date -u +%FT%TZ; ww user add {it} >&2; sleep 1").strip() for it in ("ben", "mistake")]
    for at in times:
        with recovering(admin):
            admin.follow("restore", old="2026-03-01T02:30:00Z", new=at)
    assert [bool(admin.answer(f"user show {each}")) for each in ("ben", "mistake")] == [True, False]
    assert admin.answer("status")["recovery"]["period"]["from_ms"] == restorable_from


def test_two_former_pods_return_after_a_restore_and_accept_no_request(admin):
    former = ("watchword-1", "watchword-2")
    admin.run(f"ww user add leaver; ww token add leaver --type hotp --secret {SECRET}; ww backup create")
    with recovering(admin):
        admin.run("kubectl scale statefulset/$RELEASE --replicas 1")
        wait_for(lambda: len(admin.pods()) == 1, "the end of two pods", 180, 1)
        back_at = time.monotonic() + LONG_PAUSE_MS / 1000
        admin.run("ww leave --force --yes && ww restore /backups/watchword && ww user disable leaver")
        time.sleep(max(0.0, back_at - time.monotonic()))
        admin.run("kubectl scale statefulset/$RELEASE --replicas 3")

        def are_fenced():
            assert admin.decide("leaver", code(0)) == "REJECT"
            logs = [admin.attempt(f"kubectl logs {pod}").stdout for pod in former]
            assert not any('"serving"' in each for each in logs)
            return all('"fenced"' in each for each in logs)

        wait_for(are_fenced, "the fences", 300, 1)
        for pod in former:
            assert not admin.pods()[pod]["status"]["containerStatuses"][0]["ready"]
            admin.run("kubectl exec {} -- watchword rejoin {server} {code}".format(pod, **admin.answer("machine code")))


def test_the_kit_and_the_bucket_bring_the_site_back_under_other_names(admin):
    with recovering(admin):
        admin.enter("other")
        admin.release = "second"
        refused = admin.attempt(rebuild := from_manual("kubernetes.md", "rebuild"), admin.passphrase)
        assert f"has just stored a copy in {BUCKET}" in refused.stderr, refused
        claims = admin.run(listing := "kubectl get pvc --namespace mfa --output name")
        admin.run("helm uninstall --wait --namespace mfa watchword")
        assert ("watchword-backups" in claims, admin.run(listing)) == (True, claims)
        admin.run("kubectl delete namespace mfa")

        restored = admin.attempt(rebuild.splitlines()[-1], admin.passphrase)
        assert restored.returncode == 0, restored
        assert "No copy has arrived" in restored.stderr

        admin.run("sed -i s/watchword-grpc.mfa/second-grpc.other/ shop/client.toml")
        secret = "kubectl create secret generic shop --namespace shop --from-file shop/ --dry-run=client --output json"
        admin.run(f"{secret} | kubectl replace --filename -")
    assert "kit_outdated" in admin.attempt("ww status --check").stdout
    new_kit(admin, admin.passphrase)
    admin.run("for n in 0 1 2; do ww machine remove watchword-$n --yes; done")
    admin.until_healthy()
