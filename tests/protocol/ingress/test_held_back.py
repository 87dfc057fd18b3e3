from __future__ import annotations

from dataclasses import replace

import pytest

from hive.memory.deltas.log import State
from hive.protocol.limits.space import Space
from hive.protocol.messages import Deltas, Records
from tests.protocol.peer_history import AT_MS, COMMONS, HOUR_MS, log, observer, pen, revoked, tell
from tests.support.protocol.peer_federation import EU, found


@pytest.mark.parametrize("fault", [None, "signature", "epochs", "revoked", "organisation"])
def test_only_a_valid_forget_applies_from_a_log_that_is_held_back(fault: str | None) -> None:
    federation = found("acme", "bell", "corp", threshold=1)
    world, node = observer(federation)
    node.peer.write_queue._measure_space = lambda: Space(disk_capacity_bytes=100_000)
    world.run(2)
    writers = []
    for name in ("acme", "corp"):
        org = federation.orgs[name]
        agent = org.agent("ann", not_before_ms=AT_MS - HOUR_MS)
        writer = org.node(f"{name}-1", EU, AT_MS - HOUR_MS)
        tell(world, node, [Records((agent.to_bytes(), writer.to_bytes()))])
        author = pen(federation, agent, writer)
        texts = (f"{number:04}".ljust(8_000, "x") for number in range(14))
        deltas = log(author, *texts, namespace=COMMONS)
        tell(world, node, [Deltas((delta.to_bytes(),)) for delta in deltas])
        assert not node.store.has(deltas[-1].id)
        writers.append((agent, author, deltas))

    target = writers[0][2][0]
    agent, author, deltas = writers[fault == "organisation"]
    changes = {"epochs": (1, 2)} if fault == "epochs" else {}
    forget = author.forget(
        target.id,
        after=deltas[-1],
        admitted_at_ms=AT_MS,
        namespace=COMMONS,
        receipt_changes=changes,
    )
    if fault == "signature":
        forget = replace(forget, proof=replace(forget.proof, signature=bytes(64)))
    if fault == "revoked":
        sealed = log(author, "one", "two", after=deltas[-1], namespace=COMMONS)[-1]
        tell(world, node, [Records((revoked(federation.orgs["acme"], agent, sealed).to_bytes(),))])
    tell(world, node, [Deltas((forget.to_bytes(),))])
    assert node.store.delta(target.id).state is (State.LIVE if fault else State.FORGOTTEN)
    assert len(node.store.forgets_of(target.id)) == (0 if fault else 1)
