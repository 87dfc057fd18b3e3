from dataclasses import replace

import pytest

from hive.errors import StateError
from hive.node.clocks import now_ms
from hive.protocol.ports import PutRecord
from hive.trust import envelope
from hive.trust.verification.archive import RecordArchive
from simulations.benchmarks.fixtures.federation import key
from tests.node.identity.helpers import newest, on_node, populated

pytestmark = pytest.mark.virtual_time


def test_a_stored_record_is_verified_before_it_is_loaded(tmp_path):
    async def act(one):
        store = one.node.store
        record = replace(newest(store, "agent-0").record, name="forged")
        forged = envelope.sign_record(record, key("not the issuer"))
        store.apply([PutRecord(forged.id, forged.to_bytes())])
        assert newest(store, "forged").id == forged.id
        assert one.node.peer.core.trust.load(forged.id, now_ms()) is None
        with pytest.raises(StateError, match="any identity named"):
            await one.call("revoke", name="forged")

    on_node(populated(tmp_path, 1, 1), act)


@pytest.mark.slow
@pytest.mark.parametrize("fixture", ["release", "previous_release"])
def test_records_that_an_earlier_release_adds_to_an_indexed_store_are_found(
    tmp_path, request, fixture
):
    home = populated(tmp_path, 2, 1)
    request.getfixturevalue(fixture).hive(f"agent issue later --home {home.path}")

    async def act(one):
        assert "later" in one.node.identity.renewal.agents()
        assert RecordArchive(one.node.store).usage(one.node.peer.core.own.org).member_count == 6

    on_node(home, act)
