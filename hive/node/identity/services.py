"""The services that issue, renew and end identities, available as `node.identity`."""

from __future__ import annotations

from hive.node.identity.certificate import NodeCertificate
from hive.node.identity.departure import DepartureWatch
from hive.node.identity.devices import DeviceMonitor
from hive.node.identity.last_contact import LastContact
from hive.node.identity.removal import RemovalWatch
from hive.node.identity.renewal import RecordRenewal
from hive.node.issuer.clone_watch import CloneWatch
from hive.node.issuer.head_collector import HeadCollector
from hive.node.issuer.service import IssuerService
from hive.node.issuer.standby_keys import StandbyKeys
from hive.node.orgs.exchange import RequestExchange
from hive.node.orgs.renewal import MembershipRenewal
from hive.node.relay.forwarder import Forwarder
from hive.node.relay.relays import Relays
from hive.node.relay.router import Router


class IdentityServices:
    """The steps in `hive.node.assembly` set each attribute."""

    issuer_service: IssuerService
    renewal: RecordRenewal
    certificate: NodeCertificate
    devices: DeviceMonitor
    departure: DepartureWatch
    removal: RemovalWatch
    last_contact: LastContact
    standby_keys: StandbyKeys
    head_collector: HeadCollector
    clone_watch: CloneWatch
    relays: Relays
    forwarder: Forwarder
    router: Router
    org_requests: RequestExchange
    org_renewal: MembershipRenewal
