"""A site with a random user ID gets its storage right at the second attempt, and then serves browsers and a gateway.

The tests run in order.
"""

import json
import random
import re
import ssl
from contextlib import contextmanager
from datetime import timedelta
from itertools import count

import pytest
import yaml

from tests.install.browser import App
from tests.install.kubernetes import surroundings
from tests.install.machines import wait_for
from tests.install.terminal import from_manual
from tests.support.chromium import chromium
from tests.support.debian_packages import program
from tests.support.end_to_end.running import SECRET, code
from tests.support.services.certificates import Authority
from tests.support.web.browsing import press

HOST = "mfa.example.org"
CONTROLLER = "198.51.100.1"
SIGN_IN_SERVICE = "198.51.100.2"
NODE = "172.16.0.1"
STAFF = "10.20.0.9"
API = "/api/v1/openapi.json"
ANNAS_COUNTERS = count()


@pytest.fixture(scope="module")
def authority(admin):
    made = Authority()
    (admin.folder / "ca.pem").write_bytes(made.certificate_pem)
    return made


def issue_certificate(admin, authority):
    """Store a certificate with a new key, as cert-manager does. Return it in DER."""
    leaf = authority.leaf(host=HOST, valid_for=timedelta(days=90))
    (admin.folder / "tls.crt").write_bytes(leaf.certificate_pem)
    (admin.folder / "tls.key").write_bytes(leaf.key_pem)
    secret = "kubectl create secret tls $RELEASE-tls --cert tls.crt --key tls.key --dry-run=client --output json"
    admin.run(f"{secret} | kubectl apply --filename -")
    return ssl.PEM_cert_to_DER_cert(leaf.certificate_pem.decode())


def served_certificates(admin):
    """Return each pod's certificate in DER, or None if it doesn't answer."""
    served = []
    for pod in admin.pods().values():
        shown = admin.attempt(f"openssl s_client -connect {pod['status']['podIP']}:443 | openssl x509").stdout
        served.append(ssl.PEM_cert_to_DER_cert(shown) if shown else None)
    return served


def status_for(admin, host, path, options=""):
    """Return the HTTP status that a host outside the cluster gets through the controller."""
    curl = f"curl -sL -m 20 -o /dev/null -w '%{{http_code}}' --cacert ca.pem --resolve {HOST}:443:{CONTROLLER}"
    return int(admin.attempt(f"ip netns exec {host} {curl} {options} https://{HOST}{path}").stdout)


def assert_closed_to_strangers(admin):
    assert status_for(admin, "stranger", "/") == 200
    for path in ("/console", API):
        for options in ("", f"-H 'X-Forwarded-For: {STAFF}'"):
            assert status_for(admin, "stranger", path, options) == 403, (path, options)


def change_site(admin, old, new):
    site = admin.run("ww site show")
    assert old in site
    admin.run("ww site apply /dev/stdin", site.replace(old, new))


@contextmanager
def page_at(admin, host, url):
    with chromium(f"--host-resolver-rules=MAP {HOST} {CONTROLLER}", within=admin.within(host)) as browser:
        page = browser.new_context(ignore_https_errors=True).new_page()  # curl checks the certificate
        page.goto(url)
        yield page


def ask_radius(admin, secret):
    """Return Accept, Reject, or None if the gateway gets no answer."""
    request = f"User-Name = anna, User-Password = {code(next(ANNAS_COUNTERS))}, Message-Authenticator = 0x00"
    radclient = f"{program('radclient', 'freeradius-utils')} -r 1 -t 12 {SIGN_IN_SERVICE} auth {secret}"
    answer = re.search(r"Received Access-(\w+)", admin.attempt(f"ip netns exec gateway {radclient}", request).stdout)
    return answer and answer[1]


def test_a_claim_with_the_wrong_class_is_corrected(admin):
    user = random.randrange(1_000_000_000, 1_001_000_000, 10_000)
    assigned = {"runAsUser": user, "fsGroup": user}  # what OpenShift adds to a pod without IDs
    (admin.folder / "values.yaml").write_text(yaml.safe_dump({"omitUserIds": True, "podSecurityContext": assigned}))
    install = from_manual("kubernetes.md", "install").replace(",backups.storageClass=$SHARED_CLASS", "")
    admin.run(f"settled() {{ exit; }}\n{install}")
    wait_for(lambda: "ProvisioningFailed" in admin.run("kubectl describe pvc watchword-backups"), "the refusal")
    assert [pod["status"]["phase"] for pod in admin.pods().values()] == ["Pending"] * 3

    admin.follow("correct-class")

    admin.until_whole()
    assert admin.run("kubectl exec watchword-0 -- id -u").strip() == str(user)
    assert admin.attempt(from_manual("kubernetes.md", "correct-class")).returncode, (
        "a claim that has a volume is not deleted"
    )
    assert not admin.run("kubectl get pvc watchword-backups --output 'jsonpath={.metadata.deletionTimestamp}'")
    admin.start_front_end()
    admin.note_passphrase(admin.follow("kit", old="--offsite-account READER"))
    assert "a user signed in" in admin.follow("drill", admin.passphrase)


def test_the_volumes_are_enlarged_while_the_pods_run(admin):
    before = [pod["metadata"]["uid"] for pod in admin.pods().values()]
    admin.follow("enlarge")
    admin.run("change backups.size=50Gi")
    claims = json.loads(admin.run("kubectl get pvc --output json"))["items"]
    assert [claim["spec"]["resources"]["requests"]["storage"] for claim in claims] == ["10Gi", "10Gi", "10Gi", "50Gi"]
    assert [pod["metadata"]["uid"] for pod in admin.pods().values()] == before


def test_a_user_enrolls_through_traefik(admin, authority):
    surroundings.install_traefik(admin, "ca.pem")
    surroundings.assign_address(admin, "traefik", "traefik", CONTROLLER)
    with admin.without_a_failed_sign_in():
        admin.follow("web-values")  # the pods start although the certificate isn't issued yet
        issue_certificate(admin, authority)
        admin.refresh_secrets()
        admin.follow("web-site")
        admin.add_to_site("[api]")
    link = re.search(r"https://\S+", admin.follow("first-user"))[0]

    with page_at(admin, "stranger", link) as page:
        press(page, "Get started")
        press(page, "Set up authenticator app")
        app = App(page.locator(".secret").text_content().replace(" ", ""))
        page.get_by_label("Enter the code shown").fill(app.code())
        with page.expect_navigation():
            press(page, "Continue")

    assert admin.decide("bob", app.code()) == "ACCEPT"
    admin.until_healthy()


def test_the_controller_serves_nothing_over_plain_http(admin):
    curl = f"curl -s -m 20 -o /dev/null -w '%{{http_code}}' --resolve {HOST}:80:{CONTROLLER}"
    for path in ("/", "/console", API):
        assert admin.attempt(f"ip netns exec staff {curl} http://{HOST}{path}").stdout == "404", path


def test_a_stranger_with_a_replaced_address_gets_no_console(admin):
    assert_closed_to_strangers(admin)  # kube-proxy puts an address of the pods' network in the stranger's place
    assert status_for(admin, "staff", "/console") == 403

    admin.run("""kubectl patch service traefik -n traefik --patch '{"spec": {"externalTrafficPolicy": "Local"}}'""")
    wait_for(lambda: status_for(admin, "staff", "/console") == 200, "the console for staff", 60, 1)
    assert status_for(admin, "staff", API) == 200
    assert_closed_to_strangers(admin)

    with surroundings.firewall_rules(admin, "nat", "POSTROUTING", [f"-s 203.0.113.0/24 -j SNAT --to-source {NODE}"]):
        assert_closed_to_strangers(admin)
        change_site(admin, "10.20.0.0/16", "172.16.0.0/12")
        assert status_for(admin, "stranger", "/console") == 200, "the default networks would admit this stranger"
    change_site(admin, "172.16.0.0/12", "10.20.0.0/16")


def test_a_renewed_certificate_reaches_all_pods(admin, authority):
    renewed = issue_certificate(admin, authority)
    admin.refresh_secrets()
    wait_for(lambda: served_certificates(admin) == [renewed] * 3, "the new certificate", 240, 3)
    wait_for(lambda: status_for(admin, "staff", "/console") == 200, "the console", 60, 1)


def test_pages_answer_while_the_pods_restart(admin):
    statuses = []
    with admin.without_a_failed_sign_in():
        admin.run("kubectl rollout restart statefulset/$RELEASE")
        while "complete" not in admin.run("kubectl rollout status statefulset/$RELEASE --watch=false"):
            statuses += [status_for(admin, "stranger", "/") for _ in range(3)]
    assert set(statuses) == {200}, statuses


def test_a_gateway_signs_in_and_only_the_controller_reaches_the_pages(admin):
    admin.run(f"ww user add anna; ww token add anna --type hotp --secret {SECRET}")
    screen = admin.follow("radius")
    admin.radius_secret = re.search(r"(?i)secret: +(\S+)", screen)[1]
    # A node that has just restarted may not have heard from the agents yet.
    assert "the Service watchword-sign-in" in screen or "addresses aren't known" in screen
    wait_for(lambda: "the Service watchword-sign-in" in admin.run("ww application show vpn"), "the address", 60, 2)
    surroundings.assign_address(admin, "mfa", "watchword-sign-in", SIGN_IN_SERVICE)
    wait_for(lambda: ask_radius(admin, admin.radius_secret), "the load balancer's address", 60, 1)
    connect = "import socket; socket.create_connection(('watchword-web.mfa.svc', 443), 5)"
    from_another_pod = f'kubectl exec --namespace shop shop -- python3 -c "{connect}"'
    admin.run(from_another_pod)

    with surroundings.enforced_policy(admin, "watchword-web"):
        assert "ConnectionRefusedError" in admin.attempt(from_another_pod).stderr
        assert status_for(admin, "staff", "/console") == 200
        assert [ask_radius(admin, admin.radius_secret) for _ in range(3)] == ["Accept"] * 3
        assert admin.decide("anna", code(next(ANNAS_COUNTERS))) == "ACCEPT"
        admin.until_healthy()


def test_a_gateway_gets_its_rejection_without_a_quorum(admin):
    change_site(admin, "[applications.vpn]\n", '[applications.vpn]\non_unavailable = "reject"\n')
    admin.follow("unavailable")
    admin.run("kubectl scale statefulset/$RELEASE --replicas 1")
    admin.run("kubectl wait --for condition=Ready=false --timeout 2m pod/watchword-0")
    wait_for(lambda: len(admin.pods()) == 1, "the end of two pods", 120, 1)
    assert ask_radius(admin, admin.radius_secret) == "Reject"
