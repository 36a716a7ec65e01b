"""What a real cluster has around it: a bucket, an Ingress controller, load balancers, and enforced network policies."""

import json
import sys
from contextlib import contextmanager
from pathlib import Path

from tests.install.kubernetes.workstation import HERE
from tests.install.machines import wait_for
from tests.support.conda_packages import conda_program

S3_SERVER = "http://10.244.0.1:9000"
CURL = "curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 --user any:any"
# Traefik waits until it can list all of its kinds.
TRAEFIK_KINDS = (
    *("IngressRoute", "IngressRouteTCP", "IngressRouteUDP", "Middleware", "MiddlewareTCP"),
    *("ServersTransport", "ServersTransportTCP", "TLSOption", "TLSStore", "TraefikService"),
)


def create_bucket(admin, url):
    """The first call starts the server, which then runs as long as the cluster."""
    if admin.attempt(f"{CURL} {S3_SERVER}").returncode:
        server = f"{sys.executable} -m moto.server -H 10.244.0.1 -p 9000"
        admin.run(f"MOTO_SERVICE=s3 AWS_EC2_METADATA_DISABLED=true setsid -f {server} </dev/null >moto.log 2>&1")
    create = f"{CURL} -X PUT -H 'x-amz-bucket-object-lock-enabled: true' {url}"
    wait_for(lambda: admin.attempt(create).returncode == 0, "the bucket", 120, 2)


def copy_off_site(admin, url):
    admin.run("ww secret set offsite", "the-writers-secret")
    admin.add_to_site(
        f'[backups.offsite]\nurl = "{url}"\naccount = "writer"\nsecret = "secret:offsite"\nallow_plain = true'
    )


def define_kind(admin, kind):
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    definition = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.traefik.io"},
        "spec": {
            "group": "traefik.io",
            "scope": "Namespaced",
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1alpha1", "served": True, "storage": True, "schema": schema}],
        },
    }
    admin.run("kubectl apply --filename -", json.dumps(definition))


def install_traefik(admin, ca_file):
    for kind in TRAEFIK_KINDS:
        define_kind(admin, kind)
    folder = Path(conda_program("traefik", "3.7")).parent
    admin.run("kubectl create namespace traefik")
    admin.run(f"kubectl create configmap authority --namespace traefik --from-file ca.pem={ca_file}")
    admin.run("kubectl apply --filename -", (HERE / "traefik.yaml").read_text().replace("PROGRAM_FOLDER", str(folder)))
    admin.run("kubectl wait --for condition=Ready --timeout 2m --namespace traefik pod/traefik")


def assign_address(admin, namespace, service, address):
    """Do what a cloud does for a Service of the type LoadBalancer. kube-proxy then forwards that address."""
    status = json.dumps({"status": {"loadBalancer": {"ingress": [{"ip": address}]}}})
    admin.run(f"kubectl patch service {service} --namespace {namespace} --subresource status --patch '{status}'")


@contextmanager
def firewall_rules(admin, table, chain, rules):
    """Put these rules, in their order, before all others of the node's chain."""
    admin.run("\n".join(f"iptables -t {table} -I {chain} {rule}" for rule in reversed(rules)))
    try:
        yield
    finally:
        admin.run("\n".join(f"iptables -t {table} -D {chain} {rule}" for rule in rules))


def selected_addresses(admin, namespace, selector):
    labels = ",".join(f"{name}={value}" for name, value in selector["matchLabels"].items())
    return admin.run(f"kubectl get pod -n {namespace} -l {labels} -o 'jsonpath={{.items[*].status.podIP}}'").split()


def peer_addresses(admin, peer):
    namespace = peer["namespaceSelector"]["matchLabels"]["kubernetes.io/metadata.name"]
    return selected_addresses(admin, namespace, peer["podSelector"])


def enforced_policy(admin, name):
    """Enforce a NetworkPolicy for the present pods. No network plug-in that does so can be installed here."""
    policy = json.loads(admin.run(f"kubectl get networkpolicy {name} --output json"))
    pods = ",".join(selected_addresses(admin, policy["metadata"]["namespace"], policy["spec"]["podSelector"]))
    rules = []
    for allowed in policy["spec"]["ingress"]:
        if "from" in allowed:
            sources = ",".join(address for peer in allowed["from"] for address in peer_addresses(admin, peer))
        else:
            sources = "0.0.0.0/0"
        for port in allowed["ports"]:
            rules.append(f"-s {sources} -d {pods} -p {port['protocol']} --dport {port['port']} -j ACCEPT")
    rules.append(f"-d {pods} -m conntrack --ctstate NEW -j REJECT")
    return firewall_rules(admin, "filter", "FORWARD", rules)
