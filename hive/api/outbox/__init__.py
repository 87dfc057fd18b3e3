"""What the API knows about the outbox. While that is off and empty, each function is trivial.

A node that is out of contact can *queue* a write instead of refusing it. The write gets a
provisional id, and the node sends it later under its real id. Most handlers never notice, because
`Call.write` queues through `write`, and `Call.memories` shows queued writes through `reader`. A
handler only declares `outbox=True`, from which `Api` makes the call's `Use`.

The others ask these questions:

- Is this write still queued? `is_queued` and `queued_writes`.
- What has a provisional id become? `sent_as` and `real_id`.
- Is the node out of contact? `outage_refusal` and `is_offline`.
- What must the caller be told? `refusal_warnings`, `QUEUED_WARNING` and `STALE_WARNING`.

Erasing and moving must also remove queued writes, which `hive.api.outbox.erasure` does.
"""

from hive.api.outbox.reading import is_queued, queued_writes, reader, real_id, sent_as
from hive.api.outbox.use import UNUSED, Use
from hive.api.outbox.writing import (
    QUEUED_WARNING,
    STALE_WARNING,
    is_offline,
    outage_refusal,
    refusal_warnings,
    write,
)
from hive.protocol.policy.queued_writes import Queued

__all__ = [
    "QUEUED_WARNING",
    "STALE_WARNING",
    "UNUSED",
    "Queued",
    "Use",
    "is_offline",
    "is_queued",
    "outage_refusal",
    "queued_writes",
    "reader",
    "real_id",
    "refusal_warnings",
    "sent_as",
    "write",
]
