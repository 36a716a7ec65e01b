"""A site with the chart and the image of the previous release is upgraded. Then it loses its key, and gets a new one.

The tests run in order.
"""

import json

import pytest

from tests.install.bases import ROOT, call
from tests.install.kubernetes.surroundings import CURL, S3_SERVER, copy_off_site, create_bucket
from tests.install.kubernetes.workstation import SECRET_PROBLEM
from tests.install.machines import wait_for
from tests.install.releases import COMMITS
from tests.install.terminal import from_manual
from tests.released.releases import PREVIOUS
from tests.support.end_to_end.running import SECRET, code

BUCKET = f"{S3_SERVER}/released"
ALL_PODS = "watchword-0 watchword-1 watchword-2"
ASK_READINESS = """
import http.client
connection = http.client.HTTPConnection("127.0.0.1", 7402)
connection.request("GET", "/readyz")
response = connection.getresponse()
print(response.status, response.read().decode())
"""


def lasting_facts(admin):
    """Return what other objects and existing volumes depend on."""
    listed = json.loads(admin.run("kubectl get statefulset,service,pvc,pdb --output json"))["items"]
    facts = {}
    for item in listed:
        spec = item["spec"]
        template = spec.pop("template", None)
        if template:
            spec["security"] = template["spec"]["securityContext"]
            spec["labels"] = template["metadata"]["labels"]
        facts[f"{item['kind']}/{item['metadata']['name']}"] = {"uid": item["metadata"]["uid"], **spec}
    return facts


def volumes(admin):
    return admin.run("kubectl get pvc --output custom-columns=:metadata.uid,:spec.volumeName")


def overwrite_key(admin):
    admin.run("store kek $(new_key | base64 -w0)")
    admin.refresh_secrets()


def until_all_refuse_the_key(admin):
    def refuses(pod):
        answer = admin.attempt(f"kubectl exec -i {pod} -- python3 -", ASK_READINESS).stdout
        return answer.startswith("503") and "former key" in answer

    wait_for(lambda: all(map(refuses, ALL_PODS.split())), "pods that wait for their key", 180, 2)
    for name, pod in admin.pods().items():
        (container,) = pod["status"]["containerStatuses"]
        assert (container["restartCount"], container["ready"]) == (0, False)
        assert "former key" in admin.run(f"kubectl logs {name}")


@pytest.fixture(scope="module")
def before_upgrade(admin):
    """Install the release, with a bucket and a kit. Return a time that only its own off-site copies cover."""
    archive = admin.folder / "released.tar"
    call("git", "-C", ROOT, "archive", "--output", archive, f"{COMMITS[PREVIOUS]}:packaging/containers/chart")
    values = f"image=watchword:{PREVIOUS},existingSecret=$RELEASE,backups.storageClass=shares,loadBalancer.enabled=true"
    admin.run(f"mkdir released && tar -C released -xf {archive} && new_secret $RELEASE")
    admin.run(f"helm install $RELEASE released --set {values} && settled")
    admin.until_whole()
    admin.start_front_end()
    admin.run(f"ww user add anna; ww token add anna --type hotp --secret {SECRET}")
    create_bucket(admin, BUCKET)
    copy_off_site(admin, BUCKET)
    admin.note_passphrase(admin.follow("kit", "the-readers-secret"))
    admin.follow("drill", admin.passphrase)
    admin.until_healthy()
    moment = admin.run("date -u +%FT%TZ").strip()
    copies = admin.run(f"{CURL} {BUCKET}").count("<Key>")
    wait_for(lambda: admin.run(f"{CURL} {BUCKET}").count("<Key>") >= copies + 2, "later off-site copies", 400, 5)
    return moment


@pytest.mark.usefixtures("before_upgrade")
def test_an_upgrade_costs_no_sign_in_and_changes_nothing_that_lasts(admin):
    before = admin.answer("status")
    facts = lasting_facts(admin)

    with admin.without_a_failed_sign_in():
        admin.run("save_values && change image=$IMAGE")
        admin.until_whole()
        admin.run("ww drill --stored")

    admin.until_healthy()
    after = admin.answer("status")
    assert after["command_version"] > before["command_version"]
    assert after["recovery"]["period"]["from_ms"] == before["recovery"]["period"]["from_ms"]
    assert lasting_facts(admin) == facts


def test_the_kit_and_the_bucket_of_the_release_restore_in_a_rehearsal(admin, before_upgrade):
    """The rehearsal's pod gets no backup volume, so its data can only come from the bucket."""
    steps = from_manual("kubernetes.md", "rehearse")
    steps = steps.replace(",backups.existingClaim=$RELEASE-backups", "")
    steps = steps.replace("/backups/watchword", f"--at {before_upgrade}")
    assert "Rehearsal passed" in admin.run(steps, admin.passphrase)
    assert "backups" not in admin.run("kubectl get pod rehearsal-0 --output 'jsonpath={.spec.volumes[*].name}'")
    admin.follow("end-rehearsal", old="rm -r", new="rm -rf")


def test_an_overwritten_secret_is_reported_while_the_key_can_be_saved(admin):
    with admin.without_a_failed_sign_in():
        overwrite_key(admin)
        wait_for(lambda: SECRET_PROBLEM in admin.attempt("ww status --check").stdout, "the warning", 180, 3)
        assert "/dev/shm/watchword/kek.key" in admin.run("ww status 2>&1 || true")
        admin.follow("put-back")
        admin.refresh_secrets()
        admin.until_healthy()


def test_pods_with_a_wrong_key_wait_until_the_former_one_is_back(admin):
    former = admin.run("kubectl get secret $RELEASE --output 'jsonpath={.data.kek}'")
    overwrite_key(admin)
    admin.delete_pods(ALL_PODS)
    until_all_refuse_the_key(admin)

    admin.run(f"store kek {former}")
    admin.refresh_secrets()
    admin.until_whole()
    admin.until_signing_in()


def test_the_kit_of_the_release_recovers_in_place_after_the_wrong_order(admin):
    before = volumes(admin)
    assert admin.decide("anna", code(0)) == "ACCEPT"
    admin.run("ww backup create /backups/watchword")
    admin.run("kubectl delete secret $RELEASE && new_secret $RELEASE")
    admin.delete_pods(ALL_PODS)
    until_all_refuse_the_key(admin)

    admin.note_passphrase(admin.follow("new-key", admin.passphrase))

    admin.until_whole()
    admin.run("kubectl delete secret shop --namespace shop && rm -r shop")
    admin.follow(
        "program", old="application add shop --program --password-checked", new="client add shop --application shop"
    )
    admin.run("kubectl annotate pod shop --namespace shop refreshed=true")
    admin.until_signing_in()
    assert (admin.decide("anna", code(0)), admin.decide("anna", code(21))) == ("REJECT", "ACCEPT")
    assert "a user signed in" in admin.follow("drill", admin.passphrase)
    assert volumes(admin) == before
