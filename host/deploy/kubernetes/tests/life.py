"""Installs the rendered chart, with processes as pods. With --long, it also plays the further life of the release."""

import base64
import json
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from generate import FOLDER, PROGRAM, run
from helm import render
from kubelet import Cluster

# A slow heartbeat keeps the leader in place on a busy machine.
CONFIG = {"cluster": {"heartbeat_ms": 300}, "round": {"interval_ms": 2000}}
VALUES = {"supers": {"replicas": 3, "config": CONFIG}, "validators": {"replicas": 0}}


def upgrade(values=VALUES, release="ward"):
    cluster.objects |= render(values, release, cluster.objects)
    return cluster.reconcile()


def first_super():
    return cluster.pods["ward-super-0"]


def read(path, condition=lambda _: True, pod=None):
    """Waits for an answer that meets the condition."""
    def attempt():
        text = (pod or first_super()).get(path)
        return text and condition(json.loads(text)) and json.loads(text)

    return cluster.until(path, attempt)


def wait_until_whole():
    """Waits until each super knows all addresses, and a further round is settled. Returns the cluster's identity."""
    addresses = [pod.env.get("PINGWARD_LISTEN__ADVERTISE", "") for pod in cluster.pods.values()]
    supers = [pod for name, pod in cluster.pods.items() if "-super-" in name]
    (identity,) = {read("/v1/validators/keys", lambda it: all(address in str(it) for address in addresses), pod)["cluster"]
                   for pod in supers}
    before = read("/v1/status")["round"] or 0
    read("/v1/status", lambda it: (it["round"] or 0) > before)
    return identity


def add_a_validator():
    VALUES["validators"]["replicas"] = 1
    assert upgrade() == []


def lose_all_pods_and_swap_their_addresses():
    before = {name: pod.ip for name, pod in cluster.pods.items()}
    for name in before:
        cluster.delete(name, signal.SIGKILL)
    cluster.free_ips += before.values()
    cluster.reconcile()
    assert all(pod.ip != before[name] and pod.ip in before.values() for name, pod in cluster.pods.items())


def mount_a_volume_that_gives_the_group_access():
    cluster.delete("ward-super-1")
    (cluster.folder / "data-ward-super-1").chmod(0o755)
    cluster.reconcile()


def change_a_setting_and_a_policy_without_a_restart():
    CONFIG["round"]["suspect_min"] = 1_000_000
    CONFIG["policy"] = {"reward": {"config": {"points_per_round": 321}}}
    assert upgrade() == []
    read("/v1/settings", lambda it: it["settings"]["round.suspect_min"] == 1_000_000)
    read("/v1/policies", lambda it: "321" in str(it["slots"]["reward"]["active"]["config"]))


def refuse_a_stranger_and_invite_with_a_plain_token():
    folder = cluster.folder / "stranger"
    run(PROGRAM, "init", "--role", "follower", "--dir", folder, "--super", f"{first_super().ip}:7001")
    report = subprocess.run([PROGRAM, "doctor"], cwd=folder, capture_output=True, text=True).stdout
    assert "admits only invited nodes" in report and "ask the operator for a join token" in report, report
    assert json.loads(first_super().exec("token create follower --json"))["uses"] == 1


def install_followers_by_token_and_by_address():
    token = first_super().exec("token create follower --uses 1")
    address = first_super().env["PINGWARD_LISTEN__ADVERTISE"]
    for release, way in ("token", {"joinToken": token}), ("address", {"supers": [address]}):
        if release == "address":
            first_super().exec("cluster set cluster.admission open --yes")
        values, name = {"supers": {"replicas": 0}, "followers": {"replicas": 1, **way}}, f"{release}-follower-0"
        upgrade(values, release)
        values["followers"]["config"] = {"notify": {"kinds": ["banned"]}, "follower": {"address": "$(POD_NAME)"}}
        assert upgrade(values, release) == [name]
        assert "$(POD_NAME)" in cluster.pods[name].exec("config show")
        read("/v1/rewards", lambda it: any(row["name"] == name and int(row["earned"]) for row in it["rewards"]))


def roll_out_an_image_and_a_volume_with_policies():
    component = (FOLDER.parents[2] / "plugins/prebuilt/reward-flat.wasm").read_bytes()
    cluster.objects["ConfigMap", "policies"] = {"binaryData": {"own.wasm": base64.b64encode(component)}}
    VALUES["image"] = {"tag": "next"}
    VALUES["supers"]["policyConfigMap"] = "policies"
    assert len(upgrade()) == 4
    CONFIG["policy"] = {"reward": {"component": "/policies/own.wasm", "config": {"points_per_round": 654}}}
    assert upgrade() == []
    read("/v1/policies", lambda it: "654" in str(it["slots"]["reward"]["active"]["config"]))


def lose_the_volume_of_the_first_super():
    cluster.delete("ward-super-0", signal.SIGKILL)
    shutil.rmtree(cluster.folder / "data-ward-super-0")
    cluster.reconcile()


def move_to_external_names():
    VALUES["externalAccess"] = {"domain": "ward.test"}
    assert len(upgrade()) == 4
    # The group keeps an address at which a super still answers, so the operator must name the new one.
    for name in "ward-super-0", "ward-super-1", "ward-super-2":
        key = cluster.pods[name].exec("key show /keys/node.key").strip()
        first_super().exec(f"cluster add {key}@{name}.ward.test:7001")


def scale_up():
    VALUES["supers"]["replicas"] = 5
    assert upgrade() == []


def scale_down():
    for last in 4, 3:
        first_super().exec(f"cluster remove ward-super-{last} --reason smaller --yes")
        VALUES["supers"]["replicas"] = last
        assert upgrade() == []
        read("/v1/validators/keys", lambda it: f"ward-super-{last}" not in str(it))


LIFE = [
    add_a_validator,
    lose_all_pods_and_swap_their_addresses,
    mount_a_volume_that_gives_the_group_access,
    change_a_setting_and_a_policy_without_a_restart,
    refuse_a_stranger_and_invite_with_a_plain_token,
    install_followers_by_token_and_by_address,
    roll_out_an_image_and_a_volume_with_policies,
    lose_the_volume_of_the_first_super,
    move_to_external_names,
    scale_up,
    scale_down,
]

# The script is process 1 of its namespace, so all pods end with it. The caller removes the temporary files.
cluster = Cluster(Path(tempfile.mkdtemp()))
try:
    upgrade()
    formed = wait_until_whole()
    print("ok: form a group of three supers")
    for step in LIFE if "--long" in sys.argv else []:
        step()
        assert wait_until_whole() == formed
        print("ok:", step.__name__.replace("_", " "))
    for name in list(cluster.pods):
        cluster.delete(name)
except BaseException:
    for log in sorted(cluster.folder.glob("*.log")):
        print(f"--- {log.name}", *log.read_text().splitlines()[-25:], sep="\n")
    raise
