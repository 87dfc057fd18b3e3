"""The released constructors of a peer's parts. Each calls the current one.

A collaborator that the released form lacks does nothing until the program assigns the released
attribute or builds the part that supplies it, as it had to before.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from types import SimpleNamespace
from typing import Any

from hive.policy.table import PolicyTable
from hive.protocol.attestation.freshness_gossip import FreshnessGossip
from hive.protocol.attestation.record_sync import RecordSync
from hive.protocol.authoring import Authoring
from hive.protocol.component import Component
from hive.protocol.config import PeerConfig
from hive.protocol.connections.handshake import Handshakes, KnownPeer, home_of
from hive.protocol.connections.metering import Metering
from hive.protocol.connections.providers import Providers
from hive.protocol.core import Core
from hive.protocol.directory import Directory
from hive.protocol.dispatch import Dispatcher
from hive.protocol.gc.record_retention import RecordRetention
from hive.protocol.ingress.verdicts import View
from hive.protocol.limits.bounded import SharedMap
from hive.protocol.persistence.write_queue import WriteQueue
from hive.protocol.reach.routing import Routing
from hive.protocol.replication import Replication
from hive.protocol.state.access_policy import AccessPolicy
from hive.protocol.state.contacts import Contacts
from hive.protocol.state.rule_table import RuleTable
from hive.protocol.state.write_gate import WriteGate
from hive.wire.ids import PeerId


def nothing(*arguments: object) -> Any:
    """No effects."""
    return []


def _access(own: Any, trust: Any, law: Any, gate: WriteGate) -> AccessPolicy:
    settings = law.settings if isinstance(law, RuleTable) else law
    access = AccessPolicy(Contacts(own, lambda peer: None), trust, settings, gate.policies, bool)
    access.gate = gate
    return access


def core(
    self: Any,
    *,
    shares: Any,
    law: Any,
    regions: Any = None,
    signed_regions: Any = None,
    contact: Any = None,
    policies: PolicyTable | None = None,
    **rest: Any,
) -> None:
    table = PolicyTable() if policies is None else policies
    access = _access(rest["own"], rest["trust"], law, WriteGate(table))
    contacts = access._contacts
    Core.__init__(self, quotas=shares, contacts=contacts, policies=table, access=access, **rest)
    given = {"regions": regions, "signed_regions": signed_regions, "contact": contact}
    for name, value in given.items():
        if value is not None:
            setattr(self, name, value)


class _Location:
    peer = b""
    org = property(lambda self: self._org())

    def __init__(self, region: str, org: Callable[[], bytes]) -> None:
        self.region, self._org = region, org


def view(
    self: View,
    *,
    region: str,
    shares: Any,
    law: Any,
    org: bytes = b"",
    holders: Any = None,
    gate: WriteGate | None = None,
    **rest: Any,
) -> None:
    """Release 0.1 had no `org` and `holders`; they follow from the trust records."""
    own = _Location(region, lambda: org or rest["trust"].org_of(rest["writer_record"]()))
    access = _access(own, rest["trust"], law, gate or WriteGate(PolicyTable()))
    access.holders = holders or access.holders
    View.__init__(self, access=access, quotas=shares, **rest)


def freshness_gossip(self: FreshnessGossip, core: Core) -> None:
    FreshnessGossip.__init__(self, core, nothing)


def record_sync(self: RecordSync, core: Core, config: Any, refused: Any) -> None:
    queue = WriteQueue(core, PeerConfig().expiry, RecordRetention(core))
    RecordSync.__init__(self, core, config, queue, FreshnessGossip(core, nothing), refused, nothing)
    vars(self)["recover"] = self.load  # no `Peer` runs the first phase for it


def authoring(self: Any, core: Core, config: Any, intake: Any, agents: Any, sessions: Any) -> None:
    """`signed` returns the outputs of ingress, for the program to dispatch."""
    unchanged: Any = lambda outputs, now: list(outputs)  # noqa: E731
    Authoring.__init__(self, core, config, intake, agents, sessions, unchanged, lambda *_: False)


def handshakes(self: Handshakes, core: Core, config: Any, own: Any) -> None:
    known: SharedMap[PeerId, KnownPeer] = SharedMap(config.contact_count_max, 1)
    Handshakes.__init__(self, core, config, own, known, lambda contact: True)
    core.budgets.home_of, core.contacts.get = partial(home_of, known), known.get


def providers(self: Providers, core: Core, config: Any, introductions: Any, scope: Any) -> None:
    Providers.__init__(self, core, config, introductions, scope, Component(core))


def _set_wanted(self: Providers, wanted: Any) -> None:
    self._wanted = lambda: wanted


Providers.wanted = vars(Providers)["wanted"].setter(_set_wanted)  # type: ignore[method-assign]


def directory(
    self: Directory, core: Core, config: Any, introductions: Any, regions: Any, seed: bytes
) -> None:
    no_wishes: Any = lambda: None  # noqa: E731
    Directory.__init__(self, core, config, introductions, regions, seed, no_wishes, nothing)


def replication(
    self: Any, core: Core, config: Any, introductions: Any, hierarchy: Any, named: Any, seed: bytes
) -> None:
    main = SimpleNamespace(locate=nothing, discovery=SimpleNamespace(is_joining=bool))
    directories: Any = SimpleNamespace(seek=named, providers=[], main=main)
    given = core, config, introductions, hierarchy, directories, seed
    Replication.__init__(
        self, *given, metering=Metering(core), agents={}, expired_in=nothing, notices=nothing
    )
    introductions.wants_stream = self.wants_stream


def dispatcher(
    self: Any,
    *,
    core: Core,
    intake: Any,
    stores: WriteQueue,
    recordkeeping: RecordSync,
    statements: FreshnessGossip,
    authorship: Authoring,
    accusations: Any,
    replication: Replication,
) -> None:
    Dispatcher.__init__(self, intake, stores, authorship, accusations, replication)
    self.core, self._record_sync = core, recordkeeping
    recordkeeping._write_queue, recordkeeping._freshness_gossip = stores, statements
    recordkeeping._admitted = self.records_admitted


def routing(self: Routing, core: Core, neighbours: Any, replication: Replication) -> None:
    Routing.__init__(self, core, neighbours.handshakes, neighbours._directories, replication)
