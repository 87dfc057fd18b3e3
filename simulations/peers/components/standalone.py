"""Builds protocol machines that run without a peer, with stand-ins for the peer's other parts."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from hive.protocol.dissemination.disseminator import Disseminator
from hive.protocol.dissemination.events import (
    Admissible,
    Place,
)
from hive.protocol.dissemination.flow import FlowPorts
from hive.protocol.dissemination.payloads import Payload
from hive.protocol.limits.load_meter import LoadMeter
from hive.protocol.limits.load_state import Load
from hive.protocol.reconciliation.config import ReconcilerPorts
from hive.protocol.settings.dissemination import DisseminationConfig
from hive.protocol.state.stalls import Stalls
from hive.wire.ids import PeerId


def standalone_disseminator(
    config: DisseminationConfig,
    own: PeerId,
    place: Place,
    interest: Sequence[str],
    may: Admissible,
    seed: bytes,
    *,
    is_durable: Callable[[Payload], bool] = lambda payload: True,
    meter: LoadMeter | None = None,
) -> Disseminator:
    """Its node has no inbox, and every organisation may relay every namespace."""
    return Disseminator(
        config,
        own,
        place,
        interest,
        may,
        seed,
        speaks_for=lambda peer: True,
        announced=lambda peer, wanted: tuple(prefix for prefix in wanted if may(peer, prefix, ())),
        is_shared=lambda namespace: True,
        is_durable=is_durable,
        flow=FlowPorts(
            has_queued_pushes=lambda peer: False,
            is_refusing=lambda: False,
            meter=meter or LoadMeter(),
        ),
    )


def standalone_reconciler_ports() -> ReconcilerPorts:
    """The node is idle and hides nothing. Each peer and author counts as its own organisation."""
    return ReconcilerPorts(
        is_standing=lambda proof: True,
        prefixes_for=lambda peer: ("",),
        view_key=lambda peer: None,
        org_of=bytes,
        owner_of=lambda header: header.author,
        notices=lambda peer, served: [],
        as_shown=lambda held: held,
        hidden=tuple,
        gives_way=lambda: False,
        load_in=lambda namespace: Load.QUIET,
        stalls=Stalls(),
    )
