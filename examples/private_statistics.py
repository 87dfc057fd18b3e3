"""bell learns which of acme's parts fail most often, without reading a single report.

It needs the extra `privacy`. Run it: python examples/private_statistics.py
"""

from local_federation import federation, wait_for

from hive import BudgetSpent, Client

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
    with federation("acme", "bell") as (acme, bell):
        acme.run("governance enable")
        wait_for("the governance log", lambda: bell.client.call("governance_status")["available"])
        share(acme.client, bell.client)


if __name__ == "__main__":
    main()
