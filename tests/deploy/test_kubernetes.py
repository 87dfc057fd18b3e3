"""Runs the StatefulSet's command, environment and probes as a kubelet would, without a cluster."""

import http.client
import os
import re
import sys
from contextlib import closing
from pathlib import Path

import pytest
import yaml

from tests.support.deploy.deploy_world import DEPLOY, PATIENCE_S
from tests.support.forking import forking_hive
from tests.support.node.node_world import eventually

SERVICE, PEERS, BUDGET, STATEFUL_SET = yaml.safe_load_all((DEPLOY / "statefulset.yaml").read_text())
POD = STATEFUL_SET["spec"]["template"]
(CONTAINER,) = POD["spec"]["containers"]
PORTS = {each["name"]: each["containerPort"] for each in CONTAINER["ports"]}
MOUNTS = {each["name"]: each["mountPath"] for each in CONTAINER["volumeMounts"]}
SUBNET = f"127.{64 + os.getpid() // 256 % 128}.{os.getpid() % 256}"
"""The pods' ports are fixed, so each test process takes its own loopback addresses."""


def environment_of(pod, ip):
    fields = {"metadata.name": pod, "metadata.namespace": "memory", "status.podIP": ip}
    found = {}
    volumes = {MOUNTS["data"]: pod, MOUNTS["credentials"]: "secret"}
    for each in CONTAINER["env"]:
        value = each.get("value") or fields[each["valueFrom"]["fieldRef"]["fieldPath"]]
        if value.startswith("/"):
            (mount,) = filter(value.startswith, volumes)
            value = os.path.abspath(volumes[mount]) + value.removeprefix(mount)
        found[each["name"]] = re.sub(r"\$\((\w+)\)", lambda name: found[name[1]], value)
    return found


def start(fleet, pod, ip):
    environment = environment_of(pod, ip)
    # There is no cluster DNS, so the headless Service's name becomes the addresses that pods use.
    assert environment["HIVE_BOOTSTRAP"] == f"{PEERS['metadata']['name']}:7440"
    environment["HIVE_BOOTSTRAP"] = ",".join(f"{SUBNET}.{host}:7440" for host in range(1, 5))
    # A real pod has a network namespace. These share one, so each binds only its own address.
    environment["HIVE_HTTP"] = environment["HIVE_HTTP"].replace("0.0.0.0", ip)
    environment["PATH"] = f"{forking_hive().parent}:{os.environ['PATH']}"
    fleet.spawn(pod, CONTAINER["command"], environment)


def passes(probe, ip, **headers):
    request = CONTAINER[probe]["httpGet"]
    with closing(http.client.HTTPConnection(ip, PORTS[request["port"]], timeout=30)) as connection:
        try:
            connection.request("GET", request["path"], headers=headers)
        except ConnectionRefusedError:
            return False
        return connection.getresponse().status == 200


def await_ready(fleet, pod, ip):
    fleet.await_output(pod, f"{pod} is up")
    assert passes("startupProbe", ip)
    eventually(lambda: passes("readinessProbe", ip), f"{pod} is ready", PATIENCE_S)
    assert passes("livenessProbe", ip)


def test_the_service_selects_the_pods():
    spec = STATEFUL_SET["spec"]
    assert (
        SERVICE["spec"]["selector"] == spec["selector"]["matchLabels"] == POD["metadata"]["labels"]
    )
    assert spec["serviceName"] == PEERS["metadata"]["name"]
    assert BUDGET["spec"] == {"maxUnavailable": 1, "selector": spec["selector"]}
    assert CONTAINER["resources"]["requests"].keys() == {"cpu", "memory"}
    assert all(PORTS[each["targetPort"]] == each["port"] for each in SERVICE["spec"]["ports"])


def test_a_pod_allows_port_forwarding_and_has_the_profile_of_the_restricted_level():
    assert environment_of("hive-0", "127.0.0.2")["HIVE_HTTP"] == "0.0.0.0:7480"
    assert POD["spec"]["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}


def test_a_pod_serves_on_while_proxies_learn_of_its_end():
    program, seconds = CONTAINER["lifecycle"]["preStop"]["exec"]["command"]
    assert program == "sleep"
    assert 0 < int(seconds) < POD["spec"]["terminationGracePeriodSeconds"] / 2


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="needs all of 127.0.0.0/8")
def test_pods_wait_for_the_issuer_join_and_restart_at_another_address(fleet):
    fleet.found()
    fleet.ask("acme", "remember earlier")
    Path("secret").mkdir()
    Path("secret/hive.passphrase").write_text("open sesame\n")
    pods = {"hive-0": f"{SUBNET}.1", "hive-1": f"{SUBNET}.2"}
    for pod in pods:
        fleet.ask("acme", f"invite {pod} --standby -o secret/{pod}.invite")
    fleet.stop("acme")
    for pod, ip in pods.items():
        start(fleet, pod, ip)
        fleet.await_output(pod, "Waiting for the inviting node")
        assert not passes("startupProbe", ip)
    fleet.up("acme")
    for pod, ip in pods.items():
        await_ready(fleet, pod, ip)
        for domain in ("", ".memory", ".memory.svc", ".memory.svc.cluster.local"):
            for name in ("hive", f"{pod}.hive-peers"):
                assert passes("livenessProbe", ip, Host=f"{name}{domain}:7480")
        assert not passes("livenessProbe", ip, Host="other.memory:7480")
        assert "earlier" in str(fleet.ask(f"{pod}/node", "list"))
        assert not Path(pod, "node/keys/keyring.unlock").exists()
    assert fleet.ask("hive-0/node", "up --join secret/hive-0.invite --detach")["was_running"]
    assert [node["name"] for node in fleet.ask("hive-0/node", "status")["pool"]["nodes"]] == [*pods]
    assert fleet.ask("hive-0/node", "claim task")["fence"]
    assert [fleet.stop(name) for name in ("acme", "hive-1", "hive-0")] == [0, 0, 0]
    for path in Path("hive-0").rglob("*"):  # as when the kubelet applies fsGroup again
        path.chmod(path.stat().st_mode | (0o2770 if path.is_dir() else 0o660))
    start(fleet, "hive-0", f"{SUBNET}.3")
    await_ready(fleet, "hive-0", f"{SUBNET}.3")
    start(fleet, "hive-1", f"{SUBNET}.4")  # it knows no current address but from the Service
    await_ready(fleet, "hive-1", f"{SUBNET}.4")
