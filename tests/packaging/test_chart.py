"""The Helm chart, and the manifest that is generated from it."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.released.releases import HERE, PREVIOUS, missing
from tests.support.conda_packages import conda_program

FOLDER = Path(__file__).parents[2] / "packaging/containers"
REQUIRED = "image=example/watchword:1,existingSecret=keys"
WEB = "web.enabled=true,web.tlsSecret=tls,web.allowFrom[0].podSelector.matchLabels.app=controller"
INGRESS = f"{WEB},web.ingress.enabled=true,web.ingress.host=mfa.example.org"


def helm(*words):
    return subprocess.run(
        [conda_program("kubernetes-helm", "4", "helm"), *words], capture_output=True, text=True, check=False
    )


def objects_in(text):
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in yaml.safe_load_all(text) if each}


def rendered(values="", release="mfa", chart=FOLDER / "chart"):
    done = helm("template", release, chart, "--set", f"{REQUIRED},{values}")
    assert done.returncode == 0, done.stderr
    found = objects_in(done.stdout)
    pod = found[f"StatefulSet/{release}"]["spec"]["template"]["spec"]
    return found, pod, {each["name"]: each.get("value") for each in pod["containers"][0]["env"]}


def test_the_manifest_is_generated_and_keeps_all_of_the_released_one():
    environment = os.environ | {"HELM": conda_program("kubernetes-helm", "4", "helm")}
    new = objects_in(subprocess.check_output(["sh", FOLDER / "manifest.sh"], env=environment))
    assert new == objects_in((FOLDER / "kubernetes.yaml").read_text()), "run `make chart`"
    assert missing(objects_in((HERE / PREVIOUS / "kubernetes.yaml").read_text()), new) == []


def test_the_defaults_publish_nothing_and_keep_the_backups():
    assert helm("lint", "--strict", FOLDER / "chart", "--set", REQUIRED).returncode == 0
    found, _, variables = rendered()
    assert "LoadBalancer" not in str(found)
    assert {name.partition("/")[0] for name in found}.isdisjoint({"Ingress", "NetworkPolicy", "ServiceAccount"})
    assert found["PersistentVolumeClaim/mfa-backups"]["metadata"]["annotations"] == {
        "helm.sh/resource-policy": "keep",
        "argocd.argoproj.io/sync-options": "Prune=false",
    }
    assert variables["WATCHWORD_WAIT_FOR_REPAIR"] == "true"
    assert variables["WATCHWORD_PEERS"] == "mfa-0.mfa,mfa-1.mfa,mfa-2.mfa"
    assert "mfa-grpc.$(NAMESPACE).svc" in variables["WATCHWORD_CERTIFICATE_NAMES"].split(",")


def test_values_reach_the_objects():
    found, pod, variables = rendered("peers=5,podMonitor.enabled=true,nodeSelector.disk=ssd,backups.enabled=false")
    assert (found["StatefulSet/mfa"]["spec"]["replicas"], variables["WATCHWORD_PEERS"].count(",")) == (3, 4)
    assert ("PodMonitor/mfa" in found, pod["nodeSelector"], "backups" in str(found).lower()) == (
        True,
        {"disk": "ssd"},
        False,
    )


def test_a_rehearsal_is_one_pod_that_no_live_selector_matches_and_that_only_reads_the_backups():
    live = f"{INGRESS},replicas=5,loadBalancer.enabled=true,serviceAccount.create=true,serviceAccount.name=live"
    found, pod, variables = rendered(f"{live},rehearsal=true,backups.existingClaim=live", "test")
    (only,) = (each["spec"] for each in found.values())
    assert (only["replicas"], only["template"]["metadata"]["labels"]) == (1, {"app.kubernetes.io/name": "test"})
    assert pod["volumes"][0]["persistentVolumeClaim"] == {"claimName": "live", "readOnly": True}
    assert (variables["WATCHWORD_PEERS"], variables["WATCHWORD_CREATE_CLUSTER"]) == ("test-0.test", "false")


def test_the_platform_may_choose_the_user():
    def context_of(values):
        return rendered(values)[1]["securityContext"]

    usual = context_of("")
    ids = {name: usual.pop(name) for name in ("runAsUser", "runAsGroup", "fsGroup")}
    assert set(ids.values()) == {10001}
    assert context_of("omitUserIds=true") == usual
    assert context_of("podSecurityContext.runAsUser=1000660000") == usual | ids | {"runAsUser": 1000660000}


def test_labels_and_annotations_reach_all_objects_but_no_selector():
    common = "commonLabels.team=it,commonAnnotations.owner=it,commonLabels.app\\.kubernetes\\.io/name=other"
    everything = f"{INGRESS},loadBalancer.enabled=true,podMonitor.enabled=true,serviceAccount.create=true"
    found, _, _ = rendered(f"{everything},{common},podLabels.mesh=off,podAnnotations.inject=no")
    for name, item in found.items():
        assert (item["metadata"]["labels"]["team"], item["metadata"]["annotations"]["owner"]) == ("it", "it"), name
        assert "team" not in str(item.get("spec", {}).get("selector")), name
    stateful_set = found["StatefulSet/mfa"]["spec"]
    assert stateful_set["template"]["metadata"] == {
        "labels": {"app.kubernetes.io/name": "mfa", "team": "it", "mesh": "off"},
        "annotations": {"owner": "it", "inject": "no"},
    }
    assert stateful_set["volumeClaimTemplates"][0]["metadata"] == {"name": "data"}, "Kubernetes refuses a change here"


def test_the_pod_takes_an_account_a_priority_and_extras():
    variable = "extraEnv[0].name=HTTPS_PROXY,extraEnv[0].value=http://proxy:3128"
    volume = "extraVolumes[0].name=ca,extraVolumes[0].configMap.name=ca"
    mount = "extraVolumeMounts[0].name=ca,extraVolumeMounts[0].mountPath=/ca"
    found, pod, variables = rendered(f"{variable},{volume},{mount},priorityClassName=high,serviceAccount.name=mine")
    assert (pod["serviceAccountName"], pod["priorityClassName"]) == ("mine", "high")
    assert "ServiceAccount/mine" not in found
    assert variables["HTTPS_PROXY"] == "http://proxy:3128"
    assert pod["volumes"][-1] == {"name": "ca", "configMap": {"name": "ca"}}
    assert pod["containers"][0]["volumeMounts"][-1] == {"name": "ca", "mountPath": "/ca"}

    found, pod, _ = rendered("serviceAccount.create=true,serviceAccount.annotations.role=mfa")
    assert found[f"ServiceAccount/{pod['serviceAccountName']}"]["metadata"]["annotations"] == {"role": "mfa"}


def sign_in_service(values):
    found, _, _ = rendered(f"loadBalancer.enabled=true,{values}")
    return found["Service/mfa-sign-in"]["spec"]


def test_the_sign_in_service_takes_its_values():
    service = sign_in_service(
        "loadBalancer.class=nlb,loadBalancer.sourceRanges={192.0.2.0/24},loadBalancer.ports={radius}"
    )
    assert (service["loadBalancerClass"], service["loadBalancerSourceRanges"]) == ("nlb", ["192.0.2.0/24"])
    assert service["ports"] == [{"name": "radius", "port": 1812, "protocol": "UDP"}]
    assert "publishNotReadyAddresses" not in service
    assert sign_in_service("loadBalancer.publishNotReadyAddresses=true")["publishNotReadyAddresses"]
    assert sign_in_service("loadBalancer.type=NodePort")["externalTrafficPolicy"] == "Local"
    assert "externalTrafficPolicy" not in sign_in_service("loadBalancer.type=ClusterIP")


def test_the_schema_offers_every_port_of_the_sign_in_service():
    schema = yaml.safe_load((FOLDER / "chart/values.schema.json").read_text())
    offered = schema["properties"]["loadBalancer"]["properties"]["ports"]["items"]["enum"]
    assert [port["name"] for port in sign_in_service("")["ports"]] == offered


def test_the_policy_admits_only_the_controller_to_the_pages_and_blocks_no_other_service():
    found, pod, _ = rendered(f"{WEB},loadBalancer.enabled=true")
    to_pages, to_the_rest = found["NetworkPolicy/mfa-web"]["spec"]["ingress"]
    assert to_pages == {
        "from": [{"podSelector": {"matchLabels": {"app": "controller"}}}],
        "ports": [{"port": 443, "protocol": "TCP"}],
    }
    needed = {(port["containerPort"], "TCP") for port in pod["containers"][0]["ports"]}
    for name in ("mfa", "mfa-grpc", "mfa-sign-in"):
        needed |= {(port["port"], port.get("protocol", "TCP")) for port in found[f"Service/{name}"]["spec"]["ports"]}
    assert {(port["port"], port["protocol"]) for port in to_the_rest["ports"]} == needed
    assert needed.isdisjoint({(443, "TCP"), (80, "TCP")})


def test_a_parent_chart_names_the_objects_and_turns_them_off(tmp_path):
    shutil.copytree(FOLDER / "chart", tmp_path / "charts/watchword")
    dependency = {"name": "watchword", "version": "0.0.0", "condition": "watchword.enabled"}
    parent = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": [dependency]}
    (tmp_path / "Chart.yaml").write_text(yaml.safe_dump(parent))
    values = f"{REQUIRED},{INGRESS},loadBalancer.enabled=true,fullnameOverride=mfa".split(",")
    options = ("--set", ",".join(f"watchword.{value}" for value in values), "--set", "global.domain=example.org")

    enabled = helm("template", "shop", tmp_path, *options, "--set", "watchword.enabled=true")
    disabled = helm("template", "shop", tmp_path, *options, "--set", "watchword.enabled=false")

    assert objects_in(enabled.stdout) == rendered(f"{INGRESS},loadBalancer.enabled=true")[0], enabled.stderr
    assert (disabled.returncode, objects_in(disabled.stdout)) == (0, {})


@pytest.mark.parametrize(
    ("values", "named"),
    [
        ("image=", "image"),
        ("existingSecret=", "existingSecret"),
        ("replica=5", "replica"),
        ("peers=2", "peers"),
        ("data.size=5", "size"),
        ("web.enabled=true,web.tlsSecret=tls", "web.allowFrom"),
        (f"{WEB},web.tlsSecret=", "web.tlsSecret"),
        (f"{INGRESS},web.ingress.host=", "web.ingress.host"),
        (f"{INGRESS},web.enabled=false", "web.enabled"),
        (f"{WEB},loadBalancer.enabled=true,loadBalancer.ports={{https}}", "loadBalancer.ports"),
        ("loadBalancer.enabled=true,loadBalancer.type=NodePort,loadBalancer.sourceRanges={10.0.0.0/8}", "sourceRanges"),
    ],
)
def test_wrong_values_are_refused(values, named):
    done = helm("template", "mfa", FOLDER / "chart", "--set", f"{REQUIRED},{values}")
    assert done.returncode == 1
    assert named in done.stderr


def test_helm_sorts_the_packed_charts_in_the_order_of_their_releases(tmp_path):
    shutil.copytree(FOLDER, tmp_path / "packaging/containers")
    shutil.copy(FOLDER.parents[1] / "Makefile", tmp_path)
    (tmp_path / "watchword").mkdir()
    environment = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")}
    environment["HELM"] = str(conda_program("kubernetes-helm", "4", "helm"))
    for release in ("0.9.0", "0.10.0.dev0", "0.10.0"):
        (tmp_path / "watchword/version.py").write_text(f'__version__ = "{release}"\n')
        subprocess.run(["make", "chart"], cwd=tmp_path, env=environment, check=True)

    assert helm("repo", "index", tmp_path / "dist").returncode == 0
    newest_first = yaml.safe_load((tmp_path / "dist/index.yaml").read_text())["entries"]["watchword"]
    assert [chart["version"] for chart in newest_first] == ["0.10.0", "0.10.0-dev0", "0.9.0"]
    assert [chart["appVersion"] for chart in newest_first] == ["0.10.0", "0.10.0-dev0", "0.9.0"]
