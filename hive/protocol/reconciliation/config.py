"""The ports of a reconciler. Its intervals and limits are in `hive.protocol.settings`."""

from __future__ import annotations

from collections.abc import Callable, Container, Hashable, Iterable, Sequence

from hive.lazy_dataclass import dataclass
from hive.memory.deltas.delta import Delta, Header
from hive.memory.deltas.log import Held
from hive.protocol.limits.load_state import Load
from hive.protocol.state.stalls import Stalls
from hive.wire.ids import Digest, PeerId


@dataclass(frozen=True, kw_only=True, slots=True)
class ReconcilerPorts:
    """What reconciliation needs to know from the rest of the peer."""

    is_standing: Callable[[Digest], bool]
    """Whether a stored fork proof still applies."""
    prefixes_for: Callable[[PeerId], Iterable[str]]
    """Prefixes that cover every namespace which the peer may hold."""
    view_key: Callable[[PeerId], Hashable]
    """Equal for peers with which the same namespaces are compared; see `replica.ViewKey`."""
    org_of: Callable[[PeerId], bytes]
    """A peer's organisation, for fairness."""
    owner_of: Callable[[Header], bytes]
    """The organisation of a delta's author."""
    notices: Callable[[PeerId, Sequence[Delta]], list[bytes]]
    """Extra frames to send to a peer along with the forgotten deltas served to it."""
    as_shown: Callable[[Held], Held]
    """A stored delta as it may be served; see `HiddenDeltas.as_shown`."""
    hidden: Callable[[], Container[bytes]]
    """The ids that early forgets hide; see `Offers`."""
    gives_way: Callable[[], bool]
    """Whether long comparisons should slow down for the node's other work."""
    load_in: Callable[[str | None], Load]
    """The load of the pushes in one namespace, or in all for None."""
    stalls: Stalls
