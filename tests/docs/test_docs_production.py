"""The production guide runs as written, and its federation survives each loss that it names."""

import json
import shutil
from contextlib import closing
from http.client import HTTPConnection

import pytest
from docs_pages import PRODUCTION, ROOT, Shell, Step, check_output, retried, script

from tests.forking import forking_hive

pytestmark = [pytest.mark.slow, pytest.mark.release]

NODES = ("acme-1", "acme-2", "acme-3", "bell-1", "bell-2", "corp-1", "corp-2")
OTHER_LOSSES = {
    "eu-north": ("acme-2", "bell-1"),
    "us-east": ("acme-3", "bell-2", "corp-1"),
    "bell": ("bell-1", "bell-2"),
    "corp": ("corp-1", "corp-2"),
}
"""The guide's own drill loses eu-west and acme."""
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
        shell.output(f"hive remember 'No {name}' -n {target} --home acme-1")
    for node in lost:
        shell.output(f"hive up --detach --home {node}")
    for node in lost:
        shell.output(retried(Step(f"hive list -n commons --home {node} | grep 'No {name}'")))


def test_the_guide_builds_a_federation_that_survives_any_loss(tmp_path, request):
    if not (shutil.which("promtool") or request.config.getoption("--require-tools")):
        pytest.skip("promtool is not installed")
    shutil.copytree(ROOT / "examples", tmp_path / "examples")
    with Shell(tmp_path, str(forking_hive().parent)) as shell:
        check_output(PRODUCTION, *shell.streams(script(PRODUCTION)))

        assert "hipaa" in shell.run("hive remember Flu -n acme/healthcare --home acme-1").stderr
        assert "eu-" in shell.run("hive remember Bruno -n acme/eu --home acme-3").stderr
        trades = shell.output("hive list -n acme/finance --json --home acme-1")
        assert len(json.loads(trades)["memories"]) == 2
        token = (tmp_path / "hive.token").read_text().strip()
        with closing(HTTPConnection("127.0.0.1", int(shell.ports["7480"]), timeout=60)) as scraper:
            scraper.request("GET", "/metrics", headers={"Authorization": f"Bearer {token}"})
            assert b"hive_up 1" in scraper.getresponse().read()
        for name, lost in OTHER_LOSSES.items():
            check_loss(shell, name, lost)
