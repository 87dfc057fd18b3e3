"""A partner's reads reach the owner's log, on whole nodes with a governance log."""

import pytest
import trio

from hive.errors import StateError
from hive.federation.governance_files import CharterFile
from hive.node import clocks
from hive.node.first_node import open_founder
from tests.support.node.node_world import PATIENCE_S, federation, found, run, until

pytestmark = pytest.mark.virtual_time

SPACE = "acme/patients"
POLICY = f"""namespace = "{SPACE}"
audit_reads = true
holders = ["bell"]
readers = ["bell", "corp"]
"""


async def govern(realm, nodes):
    drafted = await nodes[0].call("governance_draft", action="enable", voters=["acme-1"])
    file = CharterFile.read(drafted["charter"].encode())
    for org in ("acme", "bell"):
        keyring = open_founder(realm.founder(org), None)
        file = file.signed_by(keyring, clocks.read().wall_us // 1_000) or file
    await nodes[0].call("governance_apply", charter=file.to_text().decode())
    peers = [each.node.peer for each in nodes]
    await until(lambda: all(len(x.governance.log.members.nodes) == 3 for x in peers), "the roster")
    await nodes[0].call("policy_propose", source=POLICY, approve=True)
    await until(lambda: all(x.core.policies.of(SPACE).active.readers for x in peers), "the policy")
    for peer in peers[:2]:
        await until(lambda: peer.core.access.gate.has_lease(SPACE, clocks.read()), "a lease")  # noqa: B023


async def readers(node, id):
    entries = (await node.call("audit_reads", id=id))["reads"]
    return {(each["org_name"], each["node_name"], each["operation"]) for each in entries}


def test_the_owner_sees_reads_on_a_partners_copy_and_by_federation_wide_query(tmp_path):
    async def main():
        realm = found(tmp_path)
        async with federation(*map(realm.member, ("acme", "bell", "corp"))) as nodes:
            acme, bell, corp = nodes
            await govern(realm, nodes)
            id = (await acme.call("remember", text="Ada has otitis", namespace=SPACE))["id"]
            await until(lambda: bell.holds(id), "the partner's copy")

            far = {"text": "otitis", "prefix": SPACE, "reach": "federation", "timeout_s": 25}
            for node in (bell, corp):
                assert [hit["id"] for hit in (await node.call("recall", **far))["hits"]] == [id]
            await acme.call("show", id=id)
            expected = {
                ("acme", "acme-1", "show"),
                ("bell", "bell-1", "recall"),
                ("corp", "corp-1", "reach:recall"),
            }
            with trio.fail_after(PATIENCE_S):
                while not expected <= await readers(acme, id):  # noqa: ASYNC110
                    await trio.sleep(0.05)
            digest = lambda node: sorted(x.delta for x in node.node.store.heads(SPACE))  # noqa: E731
            await until(lambda: digest(acme) == digest(bell), "equal replicas")
            seen = await bell.call("audit_log")
            assert {each["recorded_by"] for each in seen["reads"]} == {"bell/bell-1"}
            assert "only the owners" in seen["warnings"][0]
            assert "no read log" in (await corp.call("audit_log", prefix=SPACE))["warnings"][0]
            assert not corp.node.store.namespaces()
            with pytest.raises(StateError):
                await corp.call("audit_access", namespace=SPACE)

            review = await acme.call("audit_access", namespace=SPACE)
            assert {x["org_name"]: x["roles"] for x in review["orgs"]} == {
                "acme": ["owner"],
                "bell": ["holder", "reader"],
                "corp": ["reader"],
            }
            assert [each["node_name"] for each in review["nodes"]] == ["acme-1", "bell-1"]

    run(main)
