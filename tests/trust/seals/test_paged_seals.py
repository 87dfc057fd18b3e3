import pytest

from hive.memory.proofs.bundle import (
    cited_records,
    needed_pages,
    needed_records,
    verify_bundle,
    write_bundle,
)
from hive.protocol.persistence import truncation
from tests.protocol.peer_history import AT_MS, HOUR_MS
from tests.protocol.seals.helpers import SEALED, Scene


@pytest.mark.parametrize("slice_count", [512, 2])
@pytest.mark.parametrize("kind", ["agent", "node", "issuer", "org"])
def test_a_paged_seal_keeps_exactly_what_it_lists(kind, slice_count, monkeypatch):
    monkeypatch.setattr(truncation, "SLICE_LOG_COUNT", slice_count)
    scene = Scene(kind)
    scene.send_deltas()
    scene.revoke(scene.pages)
    scene.world.run(1)
    assert scene.lengths() == SEALED
    assert not scene.node.store.meta(truncation.SCANS_META)


def test_a_bundle_needs_the_seal_page_that_covers_its_log():
    scene = Scene()
    scene.send_deltas()
    scene.revoke(scene.pages)
    trust, deltas = scene.node.peer.core.trust, scene.logs[1]
    records, pages = (
        needed_records(trust, cited_records(deltas), kept=lambda _: None),
        [*needed_pages(trust, deltas)],
    )
    assert len(pages) == 1

    def reasons(envelopes):
        report = verify_bundle(
            write_bundle(envelopes, deltas), scene.federation.id, AT_MS + HOUR_MS
        )
        return [each.reason for each in report.deltas]

    assert reasons([*records, *pages]) == ["", "revoked"]
    assert reasons(records) == ["seal_unknown", "seal_unknown"]
