"""The example policies on node processes in three regions, and a change across a partition."""

from pathlib import Path

import pytest

from hive.errors import NotFound, QuorumNotMet, Refused
from tests.compatibility.release import eventually
from tests.network.network_federation import federation, places
from tests.support.cli.shell import done
from tests.support.node.node_world import bytes_under

EXAMPLES = Path(__file__).parents[2] / "examples/policies"
HIPAA = ["hipaa_compliant=true"]


@pytest.fixture(scope="module")
def hosts(namespaces, launcher, tmp_path_factory):
    """Three voters. acme-1 is in eu-west; acme-2 and bell-1 are in us-east."""
    with federation(tmp_path_factory.mktemp("policy"), places(4), "policy", launcher) as made:
        made.start(*(made.first(org) for org in ("acme", "bell", "corp")))
        made.start(made.invited("acme", "acme-2"))
        made.healed()
        made.everywhere(lambda host: host.call("status")["freshness"]["is_fresh"], "fresh")
        done(
            "governance enable --voter acme-1 --voter bell-1 --voter corp-1"
            f" --dir {made.realm.founder('acme')} --dir {made.realm.founder('bell')}"
            f" --home {made['acme-1'].home.path}"
        )
        made.everywhere(lambda host: host.call("governance_status")["available"], "governed")
        for name, assertions in (("clerk", []), ("doctor", HIPAA)):
            rights = [
                {"prefix": "acme", "actions": ["remember", "recall"], "assertions": assertions}
            ]
            made["acme-1"].call("agent_issue", name=name, capabilities=rights)
            invite = made["acme-1"].call("invite", kind="agent", name=name, capabilities=rights)
            made["acme-2"].call("agent_join", invite=invite["invite"])
        yield made


def example(name):
    text = (EXAMPLES / f"{name}.toml").read_text()
    return text.replace('"org/', '"acme/').replace('"partner"', '"bell"')


def enact(host, source):
    id = host.call("policy_propose", source=source, approve=True, wait_s=0)["id"]
    eventually(lambda: host.call("policy_action", id=id)["state"] == "active")


def write(host, namespace, **options):
    return host.call("remember", text="an otter", namespace=namespace, **options)["id"]


def recalled(host, prefix, **options):
    return [
        hit["id"]
        for hit in host.call("recall", text="otter", fold=False, prefix=prefix, **options)["hits"]
    ]


def test_eu_data_leaves_the_us_and_does_not_return(hosts):
    eu, us = hosts["acme-1"], hosts["acme-2"]
    old = write(us, "acme/eu/customers")
    enact(eu, example("eu-residency"))
    with pytest.raises(Refused, match="outside eu-"):
        write(us, "acme/eu/new")
    new, free = write(eu, "acme/eu/customers"), write(eu, "acme/europe")
    eventually(lambda: hosts.holds(us, free) and not hosts.holds(us, old))
    assert sorted(recalled(eu, "acme/eu")) == sorted([old, new])
    assert us.call("status")["policy"]["handover"] == []
    assert bytes.fromhex(new) not in bytes_under(us.home.path)


def test_healthcare_needs_the_assertion_in_every_region(hosts):
    enact(hosts["acme-1"], example("healthcare"))
    id = write(hosts["acme-1"], "acme/healthcare/patients", agent="doctor")
    eventually(lambda: hosts.holds(hosts["acme-2"], id))
    for host in (hosts["acme-1"], hosts["acme-2"]):
        assert recalled(host, "acme/healthcare", agent="doctor") == [id]
        assert recalled(host, "acme/healthcare", agent="clerk") == []
        with pytest.raises(NotFound):
            host.call("show", id=id, agent="clerk")


def test_a_grant_is_read_only(hosts):
    id = write(hosts["acme-1"], "acme/published")
    enact(hosts["acme-1"], example("read-only-grant"))
    eventually(lambda: recalled(hosts["bell-1"], "acme") == [id])
    with pytest.raises(Refused, match="not_covered"):
        write(hosts["bell-1"], "acme/published")
    assert not hosts.holds(hosts["corp-1"], id)


def test_a_change_across_a_partition(hosts):
    eu, us, head = hosts["acme-1"], hosts["acme-2"], 'namespace = "acme/moving"\n'
    enact(eu, head)
    write(us, "acme/moving")
    hosts.network.part([us.place], [host.place for host in hosts.running if host is not us])
    only_copy = write(us, "acme/moving")
    enact(eu, head + 'regions = ["eu-*"]')
    with pytest.raises(Refused, match="no_lease"):
        write(us, "acme/moving")
    write(us, "acme/ungoverned")
    assert only_copy in recalled(us, "acme/moving")
    with pytest.raises(QuorumNotMet):
        us.call("policy_propose", source=head)
    hosts.network.heal()
    eventually(lambda: not hosts.holds(us, only_copy))
    assert only_copy in recalled(eu, "acme/moving")
