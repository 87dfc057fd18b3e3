"""What the three organisations of the browser tests write."""

from pathlib import Path

import pytest

from cli.demo.policy import POLICY, enable_governance
from hive import Refused

MARKUP = "<img src=x onerror=alert(1)><script>alert(2)</script>"
PLANT = "commons/plant"
AGENTS = {"acme": "maintenance", "bell": "quality", "corp": "logistics"}
GRANT = {"prefix": PLANT, "actions": ["remember", "recall", "link", "forget_own"]}
REVIEWED = """namespace = "acme/reviewed/*"
[approval]
approvers = ["acme/maintenance"]
threshold = 1
actions = ["remember"]
"""
RECORDS = """namespace = "acme/records/*"
audit_reads = true
[approval]
approvers = ["acme/maintenance"]
threshold = 1
actions = ["forget"]

[[aggregates]]
org = "bell"
rho = 0.1
unit = "memory"
"""
POLICIES = Path(__file__).parents[3] / "examples/policies"
LINKS = [
    ("acme", "Pump 7", "installed_at", "Lyon plant"),
    ("acme", "Pump 9", "installed_at", "Lyon plant"),
    ("acme", "Pump 7", "uses", "Seal S-40"),
    ("bell", "Seal S-40", "made_in", "Batch 2291"),
    ("bell", "Batch 2291", "produced_at", "Ohio works"),
    ("corp", "Shipment 118", "carried", "Batch 2291"),
    ("corp", "Shipment 118", "held_at", "Chennai depot"),
    ("acme", "Incident 52", "affected", "Pump 7"),
    ("acme", "Incident 52", "caused_by", "Seal S-40"),
    ("corp", "Heat alarm", "raised_at", "Chennai depot"),
    ("bell", "Recall 14", "covers", "Batch 2291"),
    ("bell", "Seal S-41", "replaces", "Seal S-40"),
    ("acme", "Pump 9", "uses", "Seal S-41"),
]


def wait(federation, is_done, members, what):
    """It asks seldom, because on a busy machine the questions would slow the nodes down."""
    federation.wait(is_done, members, what, within_s=180, poll_s=0.1)


def await_held(federation, id):
    wait(federation, lambda each: each.held(id), federation.writers, "to replicate")


def await_connected(federation):
    def is_connected(member):
        stream_count = sum(peer["stream"] for peer in member.call("peers")["peers"])
        return stream_count == 2 and member.call("dashboard_summary")["freshness"]["is_fresh"]

    wait(federation, is_connected, federation.writers, "to connect")


def populate(federation):
    """Returns the id of a decision that has ancestors and descendants."""
    acme, bell, corp = federation.writers
    await_connected(federation)
    enable_governance(federation)
    for member in federation:
        member.call("agent_issue", name=AGENTS[member.org], capabilities=[GRANT])

    def write(member, operation, **arguments):
        id = member.call(operation, namespace=PLANT, agent=AGENTS[member.org], **arguments)["id"]
        await_held(federation, id)
        return id

    def remember(member, text, *parents):
        return write(member, "remember", text=text, parents=parents, tags=["incident-52"])

    leak = remember(acme, "Pump 7 leaks at the shaft seal after 300 hours.")
    heat = remember(corp, "Shipment 118 stood at 61 °C for two days.")
    cause = remember(bell, "Each seal of batch 2291 hardens above 55 °C.", leak, heat)
    decision = remember(acme, "Replace every S-40 seal before June.", cause)
    remember(bell, "Forty replacements are reserved for Lyon.", decision)
    acme.call(
        "forget", agent=AGENTS["acme"], ids=[remember(acme, "The gate code is 4711.", decision)]
    )
    ids = [
        write(
            federation[f"{org}-1"],
            "link",
            subject=a,
            relation=relation,
            object=b,
            valid_from="2025-03-01",
        )
        for org, a, relation, b in LINKS
    ]
    acme.call("kg_invalidate", id=ids[2])

    fields = {"text": MARKUP, "title": MARKUP, "source": MARKUP, "tags": [MARKUP]}
    fields |= {"key": MARKUP, "metadata": {"note": MARKUP}}
    acme.call("remember", namespace="acme/markup", **fields)
    acme.call("link", namespace="acme/markup", subject=MARKUP, relation=MARKUP, object='"] #&')
    hub = [{"subject": "hub", "relation": "has", "object": f"part {n}"} for n in range(201)]
    acme.call("link_many", namespace="acme/bulk", links=hub)
    acme.call(
        "remember_many", namespace="acme/eu", items=[{"text": f"Order {n}"} for n in range(51)]
    )
    with acme.connection() as client, pytest.raises(Refused):
        client.remember("Not ours to write.", namespace="bell/notes")

    for name in ("eu-residency", "healthcare"):
        source = (POLICIES / f"{name}.toml").read_text(encoding="utf-8").replace("org/", "acme/")
        assert acme.call("policy_propose", source=source, approve=True)["state"] == "active"
    acme.call("policy_propose", source=REVIEWED, approve=True)
    with acme.connection() as client, pytest.raises(Refused, match="pending action"):
        client.remember(MARKUP, namespace="acme/reviewed", ttl_s=2 * 86_400)
    acme.call("policy_propose", source=RECORDS, approve=True)
    record = acme.call("remember", text=MARKUP, namespace="acme/records")["id"]
    with acme.connection() as client, pytest.raises(Refused, match="pending action"):
        client.forget([record])
    acme.call("token_create", agent=AGENTS["acme"], expires_in_s=3 * 86_400, label=MARKUP)
    action = acme.call("policy_propose", source=POLICY, approve=True)["id"]
    bell.call("policy_approve", id=action, comment=MARKUP)
    return decision
