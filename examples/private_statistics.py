"""bell learns which of acme's parts fail most often, without reading a single report.

It needs the extra `privacy`. Run it: python examples/private_statistics.py
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from two_organisations import found, start

from hive import BudgetSpent, Client, connect

NAMESPACE = "acme/incidents"
FAILURES = {"pump": 150, "valve": 60, "seal": 5}
POLICY = f"""
namespace = "{NAMESPACE}"

[[aggregates]]
org = "bell"
rho = 0.1
unit = "memory"
tags = ["pump", "seal", "valve"]
"""


def share(acme: Client, bell: Client) -> None:
    """acme grants a budget that is enough for two queries."""
    acme.call("policy_propose", source=POLICY, approve=True)
    for part, count in FAILURES.items():
        reports = [{"text": f"A {part} failed at site {n}", "tags": [part]} for n in range(count)]
        acme.remember_many(reports, namespace=NAMESPACE)

    (total,) = bell.aggregate(NAMESPACE, "failed", rho=0.05)["figures"]
    print(f"failures: {total['count']} ({total['low']} to {total['high']})")
    top = bell.aggregate(NAMESPACE, by="tag", top=2, rho=0.05)["figures"]
    print("most often:", ", ".join(f"{each['label']} ({each['count']})" for each in top))
    assert [each["label"] for each in top] == ["pump", "valve"]

    try:
        bell.aggregate(NAMESPACE, "site 7")
    except BudgetSpent as refusal:
        print(f"a third query: {refusal}")
    spent = acme.aggregate_budget()["budgets"][0]["spent"]
    print(f"acme has disclosed epsilon {spent['epsilon']} at delta {spent['delta']}")
    assert spent["rho"] == 0.1


def main() -> None:
    """Founds a federation with a governance log, and runs both nodes for the example."""
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        folder = Path(name)
        (folder / "federation").write_bytes(found(folder))
        stack.callback(stack.enter_context(start(folder, "acme")).terminate)
        acme = stack.enter_context(connect(folder / "acme"))
        address = acme.status()["node"]["address"]
        stack.callback(stack.enter_context(start(folder, "bell", address)).terminate)
        bell = stack.enter_context(connect(folder / "bell"))
        enable = (
            "governance enable --home acme --voter acme-1 --dir acme-founder --dir bell-founder"
        )
        subprocess.run([sys.executable, "-m", "hive.cli", *enable.split()], cwd=folder, check=True)
        give_up_at = time.perf_counter() + 60
        while not bell.call("governance_status")["available"]:
            assert time.perf_counter() < give_up_at, "bell did not reach the governance log"
            time.sleep(0.1)
        share(acme, bell)


if __name__ == "__main__":
    main()
