"""A node that a command opens has the parts of an online one, and makes the same checks."""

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
from hive.protocol.policy.known_policies import KnownPolicies
from hive.protocol.ports import PutMeta
from tests.support.node.node_world import federation, found, living, run, until

pytestmark = pytest.mark.virtual_time


@pytest.fixture
def home(tmp_path):
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    return Home(tmp_path / "home")


def component_types(node):
    return sorted((type(each) for each in node.peer.components), key=str)


def test_an_offline_node_wants_what_is_written_through_it(home):
    async def main():
        async with living(home, is_online=False, interest=("commons",)) as one:
            await one.call("remember", text="the pump leaks", namespace="home/pumps")
            assert one.node.network.interest == ["commons", "home/pumps"]

    run(main)


def test_an_offline_node_starts_with_every_part_of_an_online_one(home):
    def parts(node):
        groups = node, node.identity, node.storage, node.networking, node.peer
        return component_types(node), [sorted(vars(group)) for group in groups]

    async def main():
        async with living(home, is_online=False) as one:
            offline = parts(one.node)
        async with living(home) as one:
            assert parts(one.node) == offline

    run(main)


def test_a_member_of_a_governed_federation_writes_and_reads_offline(tmp_path):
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

    run(main)


def test_a_log_that_is_enabled_offline_is_read_by_the_next_command(home):
    async def main():
        async with living(home, is_online=False) as one:
            await one.call("policy_propose", source='namespace = "home/legal"', approve=True)
            index = one.node.governance.status().index
        async with living(home, is_online=False) as one:
            assert one.node.governance.status().index >= index > 0

    run(main)


def test_a_write_that_may_have_missed_a_policy_is_refused_without_a_stored_log(home, monkeypatch):
    monkeypatch.setattr(KnownPolicies, "is_behind", lambda self, now: True)

    async def main():
        async with living(home, is_online=False) as one:
            with trio.fail_after(120), pytest.raises(Refused):
                await one.call("remember", text="the pump leaks", namespace="commons")

    run(main)


def test_a_doubted_token_is_refused(home):
    async def main():
        async with living(home, is_online=False) as one:
            token = (await one.call("token_create", agent="me"))["token"]
            Api(one.node).authenticate(token)
            await trio.sleep(1)
            one.node.store.apply([PutMeta(REVERTED_META, clocks.now_ms().to_bytes(8))])
        async with living(home, is_online=False) as one:
            with pytest.raises(ResourceError, match="revert"):
                Api(one.node).authenticate(token)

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
