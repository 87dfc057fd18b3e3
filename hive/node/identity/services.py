"""The services that issue, renew and end identities, available as `node.identity`."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property
from typing import TYPE_CHECKING

from hive.node.identity.certificate import NodeCertificate
from hive.node.identity.departure import DepartureWatch
from hive.node.identity.devices import DeviceMonitor
from hive.node.identity.last_contact import LastContact
from hive.node.identity.removal import RemovalWatch
from hive.node.identity.renewal import RecordRenewal
from hive.node.issuer.service import IssuerService

if TYPE_CHECKING:
    from hive.node.issuer.clone_watch import CloneWatch
    from hive.node.issuer.head_collector import HeadCollector
    from hive.node.issuer.standby_keys import StandbyKeys
    from hive.node.orgs.exchange import RequestExchange
    from hive.node.orgs.renewal import MembershipRenewal
    from hive.node.relay.forwarder import Forwarder
    from hive.node.relay.relays import Relays
    from hive.node.relay.router import Router


class IdentityServices:
    """The steps in `hive.node.assembly` set each attribute, the cached ones in `build_remote`."""

    issuer_service: IssuerService
    renewal: RecordRenewal
    certificate: NodeCertificate
    devices: DeviceMonitor
    departure: DepartureWatch
    removal: RemovalWatch
    last_contact: LastContact

    def __init__(self, build_remote: Callable[[], None]) -> None:
        self._build_remote = build_remote

    @cached_property
    def standby_keys(self) -> StandbyKeys:
        self._build_remote()
        return self.standby_keys

    @cached_property
    def head_collector(self) -> HeadCollector:
        self._build_remote()
        return self.head_collector

    @cached_property
    def clone_watch(self) -> CloneWatch:
        self._build_remote()
        return self.clone_watch

    @cached_property
    def relays(self) -> Relays:
        self._build_remote()
        return self.relays

    @cached_property
    def forwarder(self) -> Forwarder:
        self._build_remote()
        return self.forwarder

    @cached_property
    def router(self) -> Router:
        self._build_remote()
        return self.router

    @cached_property
    def org_requests(self) -> RequestExchange:
        self._build_remote()
        return self.org_requests

    @cached_property
    def org_renewal(self) -> MembershipRenewal:
        self._build_remote()
        return self.org_renewal
