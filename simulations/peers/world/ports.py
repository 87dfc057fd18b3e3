"""The ports of a peer that runs without a node."""

from __future__ import annotations

from functools import partial

from hive.protocol.config import PeerPorts
from hive.protocol.erasure.receipts import Progress
from hive.protocol.limits.space import Space

ports_without_node = partial(
    PeerPorts,
    erasure_progress=lambda held: Progress.PENDING,
    draft_progress=lambda action: Progress.NOT_STORED,
    handover_progress=lambda namespace: Progress.PENDING,
    erase_handed_over=lambda: None,
    has_remnants=lambda: True,
    check_edits=None,
    wake_reviewer=None,
    serve_request=lambda sender, request: False,
    is_index_awaited=lambda: False,
    measure_space=Space,
    is_past_window=lambda namespace, at_ms: False,
    may_reissue=lambda header: True,
    drain_refusal=lambda: None,
    is_in_doubt=lambda chain: False,
    pool_regions=lambda namespace: (),
    has_queued_pushes=lambda peer: False,
)
"""`PeerPorts` for a host that has no files or index, serves no requests and reviews no writes."""
