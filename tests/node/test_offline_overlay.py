"""An offline node builds its network and governance parts only when something asks for them."""

import json
import shutil

import pytest
import trio

from hive import initialise
from hive.api.service import Api
from hive.errors import Refused, ResourceError
from hive.federation.governance_files import CharterFile
from hive.node import clocks
from hive.node.credentials.stored import REVERTED_META
from hive.node.first_node import open_founder
from hive.node.home import Home
from hive.node.workloads import rule_store
from hive.protocol.certified_log.ledger import first_position
from hive.protocol.commands import Done, Subscribe
from hive.protocol.consensus.service import Governance
from hive.protocol.policy.known_policies import KnownPolicies
from hive.protocol.ports import PutMeta
from hive.protocol.replication import Replication
from hive.protocol.state.formats import protocol_without_log
from hive.store.memory_store import MemoryStore
from hive.wire.version import NEW_FORMATS, OWN
from tests.support.node.node_world import federation, found, living, run, until

pytestmark = pytest.mark.virtual_time


@pytest.fixture
def home(tmp_path):
    initialise(tmp_path / "home", listen="127.0.0.1:0", upgraded=True)
    return Home(tmp_path / "home")


def component_types(node):
    return sorted((type(each) for each in node.peer.components), key=str)


def test_a_late_overlay_wants_what_was_written_before_and_after_it_was_built(home):
    async def main():
        async with living(home, is_online=False, interest=("commons",)) as one:
            await one.call("remember", text="the pump leaks", namespace="home/before")
            assert Replication not in component_types(one.node)
            assert one.node.network.interest == ["commons", "home/before"]
            await one.call("remember", text="the seal is new", namespace="home/after")
            assert sorted(one.node.network.interest) == ["commons", "home/after", "home/before"]

    run(main)


def test_a_command_for_a_missing_component_builds_all_that_an_online_node_has(home):
    async def main():
        async with living(home, is_online=False) as one:
            answer = await one.node.driver.ask(Subscribe(one.node.own.inception, "home"))
            assert answer == Done()
            built = component_types(one.node)
        async with living(home) as one:
            assert component_types(one.node) == built

    run(main)


def test_a_member_of_a_governed_federation_writes_and_reads_without_an_overlay(tmp_path):
    async def main():
        realm = found(tmp_path, orgs=("acme", "bell"))
        homes = [realm.member("acme"), realm.member("bell")]
        async with federation(*homes) as (acme, bell):
            drafted = await acme.call("governance_draft", action="enable", voters=["acme-1"])
            file = CharterFile.read(drafted["charter"].encode())
            for org in ("acme", "bell"):
                keyring = open_founder(realm.founder(org), None)
                file = file.signed_by(keyring, clocks.now_ms()) or file
            await acme.call("governance_apply", charter=file.to_text().decode())
            await until(lambda: len(bell.node.peer.governance.members.nodes) == 2, "the roster")
        async with living(homes[1], is_online=False) as bell:
            id = (await bell.call("remember", text="the pump leaks", namespace="bell"))["id"]
            await trio.sleep(5)  # the peer asks for a link to the voter meanwhile
            assert [hit["id"] for hit in (await bell.call("recall", text="pump"))["hits"]] == [id]
            assert Replication not in component_types(bell.node)

    run(main)


def test_a_log_that_is_enabled_offline_is_read_by_the_next_command(home):
    async def main():
        async with living(home, is_online=False) as one:
            assert Governance not in component_types(one.node)
            assert one.node.governance.is_upgraded
            await one.call("policy_propose", source='namespace = "home/legal"', approve=True)
            index = one.node.governance.status().index
        async with living(home, is_online=False) as one:
            assert Governance in component_types(one.node)
            assert one.node.governance.status().index >= index > 0

    run(main)


def test_only_the_exact_position_of_an_empty_log_counts_as_no_log():
    store = MemoryStore()
    assert protocol_without_log(store) == OWN.floor
    empty = first_position(NEW_FORMATS)
    store.apply([empty])
    assert protocol_without_log(store) == NEW_FORMATS
    for other in (first_position(OWN.newest + 1).value, empty.value[:-1], b""):
        store.apply([PutMeta(empty.name, other)])
        assert protocol_without_log(store) is None


def test_a_write_that_may_have_missed_a_policy_is_refused_without_a_stored_log(home, monkeypatch):
    monkeypatch.setattr(KnownPolicies, "is_behind", lambda self, now: True)

    async def main():
        async with living(home, is_online=False) as one:
            with trio.fail_after(120), pytest.raises(Refused):
                await one.call("remember", text="the pump leaks", namespace="commons")

    run(main)


def test_a_doubted_token_is_refused_without_the_remote_services(home):
    async def main():
        async with living(home, is_online=False) as one:
            token = (await one.call("token_create", agent="me"))["token"]
            Api(one.node).authenticate(token)
            await trio.sleep(1)
            one.node.store.apply([PutMeta(REVERTED_META, clocks.now_ms().to_bytes(8))])
        async with living(home, is_online=False) as one:
            with pytest.raises(ResourceError, match="revert"):
                Api(one.node).authenticate(token)
            assert not one.node.has_remote_services

    run(main)


def test_a_copy_that_cannot_take_a_new_identity_accepts_no_token(home, tmp_path):
    async def main():
        async with living(home, is_online=False) as one:
            token = (await one.call("token_create", agent="me"))["token"]
        without_issuer = shutil.ignore_patterns("issuer*")
        copy = Home(shutil.copytree(home.path, tmp_path / "copy", ignore=without_issuer))
        async with living(copy, is_online=False) as one:
            with pytest.raises(ResourceError, match=r"accepts no token.*restored or copied"):
                Api(one.node).authenticate(token)

    run(main)


def test_the_salts_of_workload_keys_apply_before_the_first_call(home, tmp_path, monkeypatch):
    keys = tmp_path / "jwks.json"
    keys.write_text(json.dumps({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": "A" * 43}]}))
    rule = {"issuer": "ci", "audiences": ["hive"], "subject": "*", "keys": str(keys)}
    rights = [{"prefix": "home/ci", "actions": ["remember"]}]

    async def main():
        async with living(home, is_online=False) as one:
            await one.call("workload_add", name="ci", capabilities=rights, **rule)
            salted = one.node.signers.derived.with_salts([b"salt"])
        monkeypatch.setattr(rule_store, "salts_of", lambda rules: [b"salt"])
        async with living(home, is_online=False) as one:
            assert len(salted.shared) == 2
            assert one.node.signers.derived.shared == salted.shared

    run(main)
