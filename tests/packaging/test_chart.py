"""The Helm chart, and the manifest that is generated from it."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.released.releases import HERE, missing
from tests.support.conda_packages import conda_program

FOLDER = Path(__file__).parents[2] / "packaging/containers"
REQUIRED = "image=example/watchword:1,existingSecret=keys"


def helm(*words):
    return subprocess.run(
        [conda_program("kubernetes-helm", "4", "helm"), *words], capture_output=True, text=True, check=False
    )


def objects_in(text):
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in yaml.safe_load_all(text) if each}


def rendered(values="", release="mfa"):
    done = helm("template", release, FOLDER / "chart", "--set", f"{REQUIRED},{values}")
    assert done.returncode == 0, done.stderr
    found = objects_in(done.stdout)
    pod = found[f"StatefulSet/{release}"]["spec"]["template"]["spec"]
    return found, pod, {each["name"]: each.get("value") for each in pod["containers"][0]["env"]}


def test_the_manifest_is_generated_and_keeps_all_of_the_released_one():
    environment = os.environ | {"HELM": conda_program("kubernetes-helm", "4", "helm")}
    new = objects_in(subprocess.check_output(["sh", FOLDER / "manifest.sh"], env=environment))
    assert new == objects_in((FOLDER / "kubernetes.yaml").read_text()), "run `make chart`"
    del new["StatefulSet/watchword"]["spec"]["template"]["spec"]["containers"][0]["env"][2:]
    assert missing(objects_in((HERE / "0.8.0/kubernetes.yaml").read_text()), new) == []


def test_the_defaults_publish_nothing_and_keep_the_backups():
    assert helm("lint", "--strict", FOLDER / "chart", "--set", REQUIRED).returncode == 0
    found, _, variables = rendered()
    assert "LoadBalancer" not in str(found)
    assert found["PersistentVolumeClaim/mfa-backups"]["metadata"]["annotations"] == {"helm.sh/resource-policy": "keep"}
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
    found, pod, variables = rendered("rehearsal=true,loadBalancer.enabled=true,backups.existingClaim=live", "test")
    (only,) = (each["spec"] for each in found.values())
    assert (only["replicas"], only["template"]["metadata"]["labels"]) == (1, {"app.kubernetes.io/name": "test"})
    assert pod["volumes"][0]["persistentVolumeClaim"] == {"claimName": "live", "readOnly": True}
    assert (variables["WATCHWORD_PEERS"], variables["WATCHWORD_CREATE_CLUSTER"]) == ("test-0.test", "false")


@pytest.mark.parametrize("values", ["image=", "existingSecret=", "replica=5", "peers=2", "data.size=5"])
def test_wrong_values_are_refused(values):
    done = helm("template", "mfa", FOLDER / "chart", "--set", f"{REQUIRED},{values}")
    assert (done.returncode, values.partition("=")[0].split(".")[-1] in done.stderr) == (1, True)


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
