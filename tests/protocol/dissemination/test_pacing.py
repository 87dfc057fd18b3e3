"""Which writes wait for a link's spacing, and how they are batched."""

from hive.protocol.dissemination import events
from hive.protocol.dissemination.messages import ID_BYTES, CancelPushes, Credit, Sent, WantPushes
from hive.protocol.messages import Push, Records
from hive.wire.schema import label_of_untrusted
from tests.protocol.dissemination.helpers import PEER, SIZE, Writer


def spaced():
    """A writer whose next pushes must wait."""
    writer = Writer()
    writer.hear(Credit(0, 512))
    assert writer.write() == writer.pushed
    writer.frames.clear()
    return writer


def test_a_batch_merges_namespaces_behind_one_frame_of_records():
    writer = spaced()
    ids = writer.write(3) + writer.write(3, namespace="commons/other")
    assert writer.frames == []
    writer.wait()
    assert list(map(label_of_untrusted, writer.frames)) == [Records.LABEL, Push.LABEL]
    assert writer.pushed == ids == list(writer.sent(Records)[0].envelopes)


def test_a_write_that_awaits_a_receipt_skips_the_spacing():
    writer = spaced()
    ids = writer.write(2)
    writer.tell(events.PushesAwaited(PEER))
    assert writer.pushed == ids


def test_a_queued_write_is_not_sent_if_it_is_erased_forbidden_or_uncommitted():
    writer = spaced()
    erased, kept, uncommitted = writer.write(3)
    (forbidden,) = writer.write(namespace="secret")
    writer.machine.tree.payloads.forget(erased, b"")
    writer.forbidden.add("secret")
    writer.uncommitted.add(uncommitted)
    writer.wait()
    writer.hear(WantPushes(erased + forbidden + uncommitted))
    assert writer.pushed == [kept]
    writer.uncommitted.clear()
    writer.wait()
    assert writer.pushed == [kept, uncommitted]


def test_a_cancelled_write_is_sent_only_on_request():
    writer = spaced()
    (queued,) = writer.write()
    later = writer.count.to_bytes(ID_BYTES)
    writer.hear(CancelPushes(7, queued + later))
    assert writer.sent(Sent) == [Sent(7, SIZE, 0)]
    assert writer.write() == [later]
    writer.wait()
    assert writer.pushed == []
    writer.hear(WantPushes(later))
    assert writer.pushed == [later]
