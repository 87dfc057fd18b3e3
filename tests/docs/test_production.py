"""The production guide runs as written, and its federation survives each loss that it names."""

import json
import re
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.client import HTTPConnection
from itertools import takewhile

import pytest

from hive import HiveError, connect
from hive.testbed.loopback import free_addresses
from tests.docs.docs_pages import (
    PRODUCTION,
    ROOT,
    Shell,
    Step,
    check_output,
    retried,
    script,
    steps,
)
from tests.support.forking import forking_hive

pytestmark = [pytest.mark.slow, pytest.mark.release]

NODES = ("acme-4", "acme-2", "acme-3", "bell-1", "bell-2", "corp-1", "corp-2")
REGIONS = ("eu-west", "eu-north", "us-east", "eu-north", "us-east", "us-east", "eu-west")
LOSSES = {
    "eu-west": ("acme-4", "corp-2"),
    "acme": ("acme-4", "acme-2", "acme-3"),
    "eu-north": ("acme-2", "bell-1"),
    "us-east": ("acme-3", "bell-2", "corp-1"),
    "bell": ("bell-1", "bell-2"),
    "corp": ("corp-1", "corp-2"),
}
STATEMENTS_EXPIRED_S = 45


def check_loss(shell, name, lost):
    for node in lost:
        shell.output(f"kill -9 $(<{node}/node.pid)")
    shell.output(f"sleep {STATEMENTS_EXPIRED_S}")
    for node in NODES:
        if node not in lost:
            shell.output(
                f"hive remember 'No {name}' -n commons --durability quorum:4 --home {node}"
            )
    for target in ("acme/eu", "acme/finance/trading", "acme/healthcare --agent doctor-1"):
        for node in [node for node in NODES[:2] if node not in lost][:1]:
            shell.output(f"hive remember 'No {name}' -n {target} --home {node}")
    for node in lost:
        shell.output(f"hive up --detach --home {node}")
    for node in lost:
        shell.output(retried(Step(f"hive list -n commons --home {node} | grep 'No {name}'")))


@pytest.fixture
def shell(tmp_path, request):
    """The guide's federation, after its drill."""
    if not (shutil.which("promtool") or request.config.getoption("--require-tools")):
        pytest.skip("promtool is not installed")
    shutil.copytree(ROOT / "examples", tmp_path / "examples")
    with Shell(tmp_path, str(forking_hive().parent)) as shell:
        check_output(PRODUCTION, *shell.streams(script(PRODUCTION)))
        yield shell


def test_the_guide_builds_a_federation_that_survives_any_loss(shell, tmp_path):
    assert "hipaa" in shell.run("hive remember Flu -n acme/healthcare --home acme-4").stderr
    assert "eu-" in shell.run("hive remember Bruno -n acme/eu --home acme-3").stderr
    trades = shell.output("hive list -n acme/finance --json --home acme-4")
    assert len(json.loads(trades)["memories"]) == 1
    token = (tmp_path / "hive.token").read_text().strip()
    with closing(HTTPConnection("127.0.0.1", int(shell.ports["7480"]), timeout=60)) as scraper:
        scraper.request("GET", "/metrics", headers={"Authorization": f"Bearer {token}"})
        assert b"hive_up 1" in scraper.getresponse().read()
    for name, lost in LOSSES.items():
        check_loss(shell, name, lost)


def test_the_set_up_takes_twelve_commands_that_change_nothing_when_repeated(tmp_path):
    set_up = list(takewhile(lambda step: "hive remember" not in step.code, steps(PRODUCTION)))
    assert sum(len(re.findall(r"\bhive ", step.code)) for step in set_up) <= 12
    code = "\n".join(retried(step) if step.is_retried else step.code for step in set_up)
    shutil.copytree(ROOT / "examples", tmp_path / "examples")

    def state():
        files = [*tmp_path.glob("*/node.pid"), *tmp_path.glob("*/config.toml")]
        files += [*tmp_path.glob("secrets/*"), *tmp_path.glob("federation/*")]
        reports = ("org list", "org requests", "policy history", "agent list", "invite --list")
        homes = ("acme-1", "bell-1", "corp-1")
        shown = [shell.output(f"hive {line} --home {home}") for home in homes for line in reports]
        return shown, {path: path.read_bytes() for path in files}

    with Shell(tmp_path, str(forking_hive().parent)) as shell:
        shell.output(code)
        before = state()
        assert "acme, bell, corp, with a threshold of 2" in before[0][0]
        repeated = shell.output(code)
        assert state() == before
        # The dry run and each `hive apply` print a plan, in which every step holds.
        assert re.findall(r"(?m)^(holds|done|ready|waiting|unlisted)\b", repeated) == ["holds"] * 4


def keep_writing(home, namespace, acknowledged, stopped):
    with connect(home, opens_store=False) as client:
        while not stopped.wait(0.3):
            with suppress(HiveError):
                acknowledged.add(client.call("remember", text="Order", namespace=namespace)["id"])


def retire(shell, old, new, firsts):
    org = old[:4]
    command = f"hive retire {old} --to {new} --no-wait --json --home {firsts[org]}"
    done = json.loads(shell.output(command))
    if old == firsts[org]:
        holder = firsts["corp" if org == "bell" else "bell"]
        approval = f"hive org approve voters --fingerprint {done['fingerprint']} --home {holder}"
        shell.output(retried(Step(approval)))
        done = json.loads(shell.output(command))
        firsts[org] = new
    assert done["state"] == "retired"


def test_every_node_is_replaced_while_agents_write(shell, tmp_path):
    firsts = {"acme": "acme-4", "bell": "bell-1", "corp": "corp-1"}
    written = {}
    for old, region, address in zip(NODES, REGIONS, free_addresses(len(NODES)), strict=True):
        org = old[:4]
        new = f"{old}-new"
        role = "--writer --allow acme=all --allow commons=all" if old == "acme-3" else "--standby"
        terms = f"{role} --region {region} -o {new}.invite"
        shell.output(f"hive invite {new} {terms} --home {firsts[org]}")
        shell.output(f"hive join {new}.invite --listen {address} --up --home {new}")
        namespace = f"acme/eu/{old}" if old in NODES[:2] else f"{org}/{old}"
        acknowledged = written.setdefault((new, namespace), set())
        stopped = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(keep_writing, tmp_path / old, namespace, acknowledged, stopped)
            try:
                shell.output(retried(Step(f"hive list -n {namespace} --home {old} | grep Order")))
                retire(shell, old, new, firsts)
            finally:
                stopped.set()
        writer.result()
        shell.output(f"hive down --home {old} && rm -r {old}")

    for (node, namespace), acknowledged in written.items():
        with connect(tmp_path / node, opens_store=False) as client:
            page = client.call("list", prefix=namespace, count=1_000)
        assert acknowledged <= {memory["id"] for memory in page["memories"]}
    assert "Bruno" in shell.output("hive list -n acme/eu/customers --home acme-2-new")
    shell.output("hive remember Flu -n acme/healthcare --agent doctor-1 --home acme-2-new")
    shell.output("hive governance probe --home corp-2-new")
