from dataclasses import replace

import pytest

from hive.errors import StateError
from hive.node.clocks import now_ms
from hive.protocol.ports import PutRecord
from hive.trust import envelope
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
