"""Nodes in a network that drops UDP, and one that can reach nothing but an HTTP proxy."""

import shutil
import subprocess
from contextlib import contextmanager

import pytest

from tests.network.network_federation import PORT, federation, places
from tests.support.cli.shell import done
from tests.support.node.node_processes import FailedToStart
from tests.support.node.node_world import eventually

PROXY_PORT = 3_128
POLICY = 'namespace = "{}/*"\nretention_days = 30\n'


@pytest.fixture(scope="module")
def hosts(namespaces, launcher, tmp_path_factory):
    """Three voters that started without UDP, and know only the first one's address."""
    with federation(tmp_path_factory.mktemp("fallback"), places(5), "fallback", launcher) as made:
        made.network.block_udp(made.network.places)
        made.start(*(made.first(org) for org in ("acme", "bell", "corp")))
        made.everywhere(lambda host: list(paths(host).values()) == ["tcp"] * 2, "all are linked")
        made.everywhere(is_fresh, "fresh")
        done(
            "governance enable --voter acme-1 --voter bell-1 --voter corp-1"
            f" --dir {made.realm.founder('acme')} --dir {made.realm.founder('bell')}"
            f" --home {made['acme-1'].home.path}"
        )
        made.everywhere(lambda host: host.call("governance_status")["available"], "governed")
        yield made


def paths(host):
    return {peer["name"]: peer["path"] for peer in host.call("peers")["peers"] if peer["stream"]}


def is_fresh(host):
    return host.call("status")["freshness"]["is_fresh"]


def findings(host):
    return {each["code"]: each for each in host.call("doctor")["findings"]}


def replicate(hosts):
    hosts.write(*hosts.running)
    hosts.everywhere(hosts.holds_everything, "every node has every node's write")


def enact_policy(host, namespace):
    id = host.call("policy_propose", source=POLICY.format(namespace), approve=True, wait_s=0)["id"]
    eventually(lambda: host.call("policy_action", id=id)["state"] == "active", "it is active")
    return id


@contextmanager
def tinyproxy(hosts, place, request):
    """Runs a proxy that requires a password and allows only hive's port."""
    if shutil.which("tinyproxy") is None:
        is_required = request.config.getoption("--namespaces")
        (pytest.fail if is_required else pytest.skip)("tinyproxy is missing: run `.ci/run tools`")
    settings, log = hosts.realm.folder / "tinyproxy.conf", hosts.realm.folder / "tinyproxy.log"
    settings.write_text(
        f"Listen {place.address}\nPort {PROXY_PORT}\nTimeout 60\nConnectPort {PORT}\n"
        f'BasicAuth hive sesame\nLogFile "{log}"\n'
    )
    command = ["ip", "netns", "exec", hosts.network.namespace(place), "tinyproxy", "-d", "-c"]
    with subprocess.Popen([*command, settings]) as process:
        try:
            eventually(lambda: log.exists() and "Accepting" in log.read_text(), "the proxy listens")
            yield f"{place.address}:{PROXY_PORT}"
        finally:
            process.kill()


def test_nodes_replicate_and_govern_over_tcp_and_return_to_udp(hosts):
    replicate(hosts)
    enact_policy(hosts["bell-1"], "bell/chat")
    assert "acme-1 by tcp" in findings(hosts["bell-1"])["tcp_fallback"]["detail"]
    assert "udp" not in hosts.network.counts()

    hosts.network.block_udp([])
    hosts.everywhere(lambda host: host.call("doctor")["paths"] == {"udp": 2}, "all use UDP")
    assert "tcp_fallback" not in findings(hosts["bell-1"])
    replicate(hosts)


def test_a_node_that_reaches_only_a_proxy_joins_replicates_and_renews(hosts, request):
    *others, inside, gateway = hosts.network.places
    hosts.network.part([inside], others)
    with tinyproxy(hosts, gateway, request) as proxy:
        for login, reason in (("", "requires credentials"), ("hive:wrong@", "rejected the cred")):
            with pytest.raises(FailedToStart, match=reason):
                hosts.invited("acme", "acme-2", proxy=f"http://{login}{proxy}")
            del hosts.hosts["acme-2"]
        url = f"http://hive:sesame@{proxy}"
        host = hosts.invited("acme", "acme-2", proxy=url, listen=f"127.0.0.1:{PORT}")
        hosts.start(host)
        eventually(lambda: list(paths(host).values()) == ["proxy"] * 3, "it links to all")
        eventually(lambda: paths(hosts["corp-1"]).get("acme-2") == "tcp", "the far end sees TCP")
        assert "acme-1 by proxy" in findings(host)["tcp_fallback"]["detail"]

        rights = [{"prefix": "commons", "actions": ["remember", "recall"]}]
        invite = hosts["acme-1"].call("invite", kind="agent", name="clerk", capabilities=rights)
        host.call("agent_join", invite=invite["invite"])
        host.call("agent_renew", name="clerk")
        hosts.everywhere(is_fresh, "fresh")
        id = enact_policy(hosts["acme-1"], "acme/chat")
        eventually(lambda: host.call("policy_action", id=id)["state"] == "active", "it follows")
        replicate(hosts)
        assert "sesame" not in host.process.stderr
