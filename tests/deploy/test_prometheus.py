"""The shipped scrape configuration and alert rules, against promtool and a real node."""

import json
import re
import runpy
import shutil
import subprocess
import urllib.parse
import urllib.request

import pytest
import yaml

from docs.generate import general_alert
from hive.node.home import Home, initialise
from hive.node.reporting.findings import Code
from tests.support.cli.shell import Laptop
from tests.support.deploy.deploy_world import DEPLOY, HIVE, PATIENCE_S, output, service, tool
from tests.support.node.node_world import address, eventually, living, run

RULES = yaml.safe_load((DEPLOY / "alerts.yml").read_text())["groups"][0]["rules"]
SELECTORS = sorted({m for rule in RULES for m in re.findall(r"hive_\w+(?:{.*?})?", rule["expr"])})


@pytest.fixture
def laptop(tmp_path):
    initialise(tmp_path / "node", listen="127.0.0.1:0")
    return Laptop(tmp_path / "node")


def test_a_node_exports_every_metric_and_label_that_the_alerts_use(laptop):
    async def main():
        async with living(Home(laptop.home)) as node:
            await node.call("remember", text="x")
            text = (await node.call("exposition"))["text"]
        assert {"hive_up 1", "hive_ready 1"} <= set(text.splitlines())
        for selector in SELECTORS:
            name = selector.partition("{")[0]
            samples = "".join(re.findall(rf"^{name}[ {{].*", text, re.MULTILINE))
            assert samples, selector
            for label, values in re.findall(r'(\w+)=~?"(.*?)"', selector):
                assert all(f'{label}="{each}"' in samples for each in values.split("|")), selector

    run(main)


def test_the_alerts_and_the_manual_follow_the_table_of_findings():
    docs = DEPLOY.parents[1] / "docs"
    generate = runpy.run_path(str(docs / "generate.py"))
    rules = (DEPLOY / "alerts.yml").read_text()
    page = (docs / "reference/deployment.md").read_text()
    assert generate["with_alert_patterns"](rules) == rules, "run: python docs/generate.py"
    assert generate["with_findings"](page) == page, "run: python docs/generate.py"


def test_each_finding_has_a_shipped_alert_and_no_general_alert_repeats_it():
    expressions = {rule["alert"]: rule["expr"] for rule in RULES}
    for code in Code:
        row = code.value
        assert (row.alert or general_alert(code)) in expressions, code
        omitted = re.search(r'code!~"(.*?)"', expressions[general_alert(code)])[1]
        assert bool(re.fullmatch(omitted, code.label)) == bool(row.alert), code


def test_a_stopped_node_does_not_look_healthy(laptop):
    lines = laptop.ask("metrics", "--prometheus")["text"].splitlines()
    assert {"hive_up 0", "hive_ready 0", "hive_freshness_age_seconds -1.0"} <= set(lines)


@pytest.mark.slow
def test_a_textfile_collector_serves_every_metric_of_the_command(laptop, tmp_path):
    printed = laptop.type("metrics", "--prometheus").stdout
    (tmp_path / "hive.prom").write_text(printed)
    web = address()
    command = [
        tool("prometheus-node-exporter"),
        f"--web.listen-address={web}",
        "--collector.disable-defaults",
        "--collector.textfile",
        f"--collector.textfile.directory={tmp_path}",
    ]
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    log = tmp_path / "exporter.log"
    with log.open("w") as stderr, subprocess.Popen(command, stderr=stderr) as server:
        try:
            eventually(lambda: "Listening on" in log.read_text(), "the exporter", PATIENCE_S)
            with direct.open(f"http://{web}/metrics", timeout=PATIENCE_S) as response:
                served = response.read().decode()
        finally:
            server.kill()
    names = re.compile(r"^\w+", re.MULTILINE)
    assert set(names.findall(printed)) <= set(names.findall(served))
    assert 'process_resident_memory_bytes{process="hive"}' in served
    assert "error gathering" not in log.read_text()


@pytest.mark.slow
def test_promtool_accepts_the_rules_and_each_alert_fires():
    output(tool("promtool"), "check", "rules", DEPLOY / "alerts.yml")
    output(tool("promtool"), "test", "rules", DEPLOY / "alerts.test.yml")
    tested = re.findall(r"alertname: (\w+)", (DEPLOY / "alerts.test.yml").read_text())
    assert set(tested) == {rule["alert"] for rule in RULES}


@pytest.mark.slow
def test_prometheus_scrapes_a_healthy_node_and_no_alert_matches(laptop, tmp_path):
    http, web, config = address(), address(), tmp_path / "prometheus.yml"
    laptop.ask("agent", "issue", "prometheus", "--allow", "home/monitoring=recall")
    (tmp_path / "hive.token").write_text(laptop.type("token", "create", "-a", "prometheus").stdout)
    shipped = (DEPLOY / config.name).read_text()
    config.write_text(re.sub(r"127\.0\.0\.1:\d+", http, shipped).replace("15s", "1s"))
    shutil.copy(DEPLOY / "alerts.yml", tmp_path)
    output(tool("promtool"), "check", "config", config)
    command = [tool("prometheus"), f"--config.file={config}", f"--web.listen-address={web}"]
    command.append(f"--storage.tsdb.path={tmp_path / 'data'}")
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))

    def query(expression):
        url = f"http://{web}/api/v1/query?query={urllib.parse.quote(expression)}"
        with direct.open(url, timeout=PATIENCE_S) as response:
            return json.load(response)["data"]["result"]

    log = tmp_path / "prometheus.log"
    environment = {"HIVE_HOME": str(laptop.home), "HIVE_HTTP_METRICS_AGENT": "prometheus"}
    with (
        service([HIVE, "up", "--http", http], environment, tmp_path / "log"),
        log.open("w") as stderr,
        subprocess.Popen(command, stderr=stderr) as server,
    ):
        try:
            eventually(lambda: "Server is ready" in log.read_text(), "Prometheus", PATIENCE_S)
            complete = " and on () ".join(['up{job="hive"} == 1', "hive_ready == 1", *SELECTORS])
            firing = " or ".join(f"({rule['expr']})" for rule in RULES)
            healthy = f"({complete}) unless on () ({firing})"
            eventually(lambda: query(healthy), "every metric and no alert", PATIENCE_S)
        finally:
            server.kill()
