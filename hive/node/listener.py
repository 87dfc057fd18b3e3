"""Puts a node on the network, and runs the periodic tasks of a node that is online."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Final, Protocol

import trio

from hive.addresses import Address, subnet_of
from hive.errors import HiveError
from hive.node import clocks
from hive.node.concurrency.waiting import Failures
from hive.node.facades.all import Facades
from hive.node.facades.governance import Governance
from hive.node.facades.network import Network
from hive.node.facades.records import Records
from hive.node.home import DATAGRAM, NODE, datagram_key, software_key
from hive.node.identity.addresses import WATCH_INTERVAL_S, AdvertisedAddresses, bind
from hive.node.identity.records import has_stale_datagram_key
from hive.node.identity.renewal import CHECK_INTERVAL_S, RENEWAL_RETRIES
from hive.node.identity.renewer import Renewer, Renewing
from hive.node.identity.restore import Copy, await_new_identity
from hive.node.issuer.server import IssuerServer
from hive.node.later_catch_up import LaterCatchUp
from hive.node.network.fallback import FallbackDatagrams
from hive.node.network.links import Link, Links, free_port_like
from hive.node.network.presets import datagram_config, link_config, stream_config
from hive.node.network.sockets import SOCKETS, BoundCarrier
from hive.node.network.transports import Transports
from hive.node.network.trust_lookup import TrustLookup
from hive.node.orgs.server_dialler import ServerDialler
from hive.node.peer_cache import OrgPeers, PeerCache, parsed
from hive.node.relay.messages import ForwardRequest, RelayPoll
from hive.node.relay.polling import Poller
from hive.node.runtime.first_catch_up import FirstCatchUp
from hive.node.runtime.maintenance.replication_lag import sample_lag
from hive.node.standbys import channel
from hive.node.standbys.agents.reports import AgentReports
from hive.node.standbys.kinds.all import SharedKinds
from hive.node.standbys.service import Standbys
from hive.node.storage.services import StorageServices
from hive.node.trust.servers import Servers
from hive.node.workloads.messages import WorkloadRequest
from hive.node.workloads.service import Workloads
from hive.protocol.commands import Join, Leave
from hive.protocol.consensus.service import TransferLeadership
from hive.transport.datagrams.events import IdentityRenewed, OwnIdentity
from hive.transport.datagrams.interfaces import Interfaces
from hive.transport.datagrams.machine import DatagramMachine
from hive.transport.frames import FrameStream, StreamPeer
from hive.transport.tls.contexts import TlsContexts
from hive.trust.identity.standbys import has_standby_mark
from hive.trust.records import NodeRecord
from hive.wire.ids import PeerId, RecordId
from hive.wire.randomness import Stream
from hive.wire.schema import label_of_untrusted

SEED_BYTES: Final = 32
UNSTORED_KEY_RETRY_S: Final = 5
GOODBYE_S: Final = 1.5


class NetworkServices:
    """The listener and the known addresses, available as `node.networking`."""

    transports: Transports
    servers: Servers
    first_catch_up: FirstCatchUp
    listener: Listener
    server_dialler: ServerDialler
    addresses: AdvertisedAddresses
    peer_cache: PeerCache
    org_peers: OrgPeers


class Listening(Renewing, Copy, Protocol):
    """The parts of a node that the listener needs."""

    facades: Facades
    networking: NetworkServices
    storage: StorageServices
    governance: Governance
    network: Network
    records: Records
    renewer: Renewer
    workloads: Workloads
    kinds: SharedKinds
    standbys: Standbys
    agent_reports: AgentReports


class Listener:
    """The node's UDP and TLS ports, and the identity that it presents on them."""

    def __init__(self, node: Listening, take_frame: Callable[[StreamPeer, bytes], bool]) -> None:
        self._node = node
        self.contexts = TlsContexts(None, ())
        lookup = TrustLookup(node.trust)
        config, proxy = stream_config(node.settings), node.settings.outbound_proxy
        self.streams = SOCKETS.get().streams(
            config, self.contexts, lookup, proxy, self._accept_tunnel
        )
        self.datagrams: FallbackDatagrams | None = None
        self._take_frame = take_frame
        """Lets a pool read its frames before they reach the inbox."""
        self._maintenance_due = trio.Event()
        self._servers_changed = trio.Event()
        self.presented_record: RecordId | None = None
        """The record that peers get in handshakes. It lags if a renewal cannot save its key."""
        self.greeted_at_s = -math.inf
        """When the node greeted its known peers at the start, if it has any."""
        self.requests = self._make_issuer_server()
        """Answers the requests for this node, from anonymous streams and from relays."""
        self.catch_up = LaterCatchUp(
            node,
            presented_record=lambda: self.presented_record,
            renew_now=lambda: self._maintenance_due.set(),
            is_issuer=lambda: node.identity.issuer_service.is_open,
        )

    async def serve(self, *, task_status: trio.TaskStatus[None]) -> None:
        """Opens both ports and carries the peer's traffic until cancelled.

        A copied home stays offline until it has a new identity, because peers would take it for
        the original.
        """
        node, driver = self._node, self._node.driver
        if node.is_copy:
            task_status.started()
            await await_new_identity(node)
            return
        carriers: list[BoundCarrier] = []
        online = ExitStack()  # it outlasts the tasks, which may still send as they end
        try:
            bind(carriers, node.settings, node.log)
            interfaces = Interfaces(carriers)
            datagrams, links = self._make_datagrams(interfaces, carriers), self._make_links()
            self.present_identity()
            async with trio.open_nursery() as nursery:
                udp = [carrier.address for carrier in carriers]
                fixed = node.settings.tls_port
                places = [(host, fixed or free_port_like(host, port)) for host, port in udp]
                node.networking.addresses.serve(udp, await nursery.start(links.run, places))
                online.enter_context(node.networking.transports.online(datagrams, links))
                await node.networking.addresses.announce_changes(driver.ask)
                await nursery.start(datagrams.run)
                self.datagrams = datagrams
                for carrier in carriers:
                    nursery.start_soon(datagrams.receive, carrier, interfaces, driver.post_and_run)
                    nursery.start_soon(datagrams.flush, carrier)
                self.catch_up.start(has_lapsed=node.renewer.has_lapsed)
                nursery.start_soon(self._maintain, links)
                nursery.start_soon(node.identity.clone_watch.run)
                nursery.start_soon(node.storage.scrubber.run)
                nursery.start_soon(sample_lag, driver)
                nursery.start_soon(self._watch_address, links, nursery)
                nursery.start_soon(self._make_poller().run)
                await self._bootstrap()
                seeds = node.networking.peer_cache
                if seeds.greeted:
                    self.greeted_at_s = trio.current_time()
                nursery.start_soon(self._follow_seeds)
                nursery.start_soon(node.networking.server_dialler.run)
                nursery.start_soon(node.workloads.run, bool(node.settings.http))
                await nursery.start(node.standbys.run)
                nursery.start_soon(node.agent_reports.run)
                task_status.started()
                await trio.sleep_forever()
        finally:
            self.datagrams = None
            online.close()
            for carrier in carriers:
                carrier.close()

    def _log_unsaved_confirmations(self, error: HiveError | None) -> None:
        """After the next start, the holders are asked again."""
        if error is not None:
            self._node.log.write("warning", "confirmations_not_saved", reason=str(error))

    async def leave(self) -> None:
        """Saves addresses and confirmations, transfers leadership and announces the shutdown."""
        node = self._node
        if not node.is_copy and node.store.is_in_place():
            self._save_addresses()
            if writes := node.facades.writes.save_confirmations():
                node.store.submit(writes, self._log_unsaved_confirmations)
        if node.network.contacts():
            with trio.move_on_after(GOODBYE_S):
                if node.governance.is_leader:
                    await node.driver.ask(TransferLeadership())
                await node.driver.ask(Leave())
                await trio.sleep(GOODBYE_S / 2)

    def present_identity(self) -> None:
        """Uses the newest record, certificate and trusted issuers from the next handshake on."""
        from hive.trust.identity.tls import leaf_pem

        node = self._node
        self.contexts.trust(TrustLookup(node.trust).issuer_anchors())
        self.streams.trust_changed()
        if leaf := node.identity.certificate.kept_or_made():
            self.contexts.present(leaf_pem(leaf, software_key(node.keyring.signer(NODE))))
        if node.driver.datagrams is not None:
            node.driver.datagrams.feed(IdentityRenewed(self._own_identity()))
        self.presented_record = node.own.record

    def _follow_own_record(self) -> None:
        """Presents a record that the node switched to without a renewal, as after a clock error."""
        node = self._node
        signed = node.trust.signed(node.own.record)
        if signed is None or signed.id == self.presented_record:
            return
        assert isinstance(signed.record, NodeRecord)
        if not has_stale_datagram_key(node.keyring, signed.record):  # else a renewal is due
            self.present_identity()

    def issuers_changed(self) -> None:
        """Updates the TLS contexts after the set of issuers changed.

        An unreadable key is only logged, and the next change tries again.
        """
        try:
            self.present_identity()
        except (HiveError, OSError) as error:
            self._node.log.write("error", "identity_not_shown", reason=str(error))

    def organisation_admitted(self) -> None:
        """Renews at once if a new organisation or issuer record may end an expiry or add rights."""
        node = self._node
        own = node.records.member_chain(node.own.record)
        is_standby = own is not None and has_standby_mark(own.capabilities)  # a key may be new
        if (
            not own
            or is_standby
            or own.is_under_void_record
            or node.identity.renewal.has_unissued_rights()
        ):
            self._maintenance_due.set()

    def has_live_record(self, peer: StreamPeer) -> bool:
        """True if the node at the other end of a stream still has a valid record."""
        live_chain = self._node.records.live_chain
        if live_chain(peer.node_record_id) is not None:
            return True
        newest = self._node.trust.node_chain(peer.inception)
        return newest is not None and live_chain(newest.leaf) is not None

    def path_of(self, peer: PeerId) -> str:
        """How datagrams reach a peer: `udp`, `tcp` or `proxy`. Empty while the node is offline."""
        datagrams = self.datagrams
        return datagrams.path_of(peer) if datagrams else ""

    def _make_datagrams(
        self, interfaces: Interfaces, carriers: list[BoundCarrier]
    ) -> FallbackDatagrams:
        node = self._node
        stream = Stream(clocks.entropy(SEED_BYTES), "datagrams", node.own.peer)
        machine = DatagramMachine(datagram_config(node.settings), self._own_identity(), stream)
        return FallbackDatagrams(
            machine,
            interfaces.transmit,
            node.driver.post,
            attend=node.driver.post_and_run,
            streams=self.streams,
            hosts=tuple(each.address[0] for each in carriers),
            own_port=lambda: node.networking.addresses.announced[0].udp_port,
            tls_port_of=self._signed_tls_port,
            stretch=lambda: node.network.timeout_stretch,
            log=node.log,
            receive_buffer_bytes=min(each.receive_buffer_bytes for each in carriers),
        )

    def _signed_tls_port(self, udp: Address) -> int:
        """The TCP port that a contact signed along with this UDP address, or 0."""
        records = (each.record for each in self._node.network.contacts())
        signed = (address for record in records if record for address in record.addresses)
        return next((each.tls_port for each in signed if (each.host, each.udp_port) == udp), 0)

    async def _accept_tunnel(self, stream: FrameStream) -> None:
        if self.datagrams is not None:
            await self.datagrams.accept(stream)

    async def _answer_request(self, untrusted: bytes) -> bytes:
        """Answers the requests that are not for the issuer. An empty reply ends the stream."""
        if label_of_untrusted(untrusted) in channel.LABELS:
            return await self._node.standbys.answer(untrusted)
        if label_of_untrusted(untrusted) == WorkloadRequest.LABEL:
            return await self._node.workloads.exchange.answer(untrusted)
        return await self._node.identity.org_requests.answer(untrusted)

    def _make_issuer_server(self) -> IssuerServer:
        node = self._node
        return IssuerServer(
            node.identity.issuer_service,
            node.store,
            node.admit,
            node.log,
            self._answer_request,
            node.identity.head_collector,
            node.facades,
            node.identity.standby_keys,
            node.kinds.invites,
        )

    async def _serve(self, stream: FrameStream, untrusted: bytes) -> bool:
        """Handles a frame of an anonymous stream, and returns False to close that stream.

        For a frame of a link, it returns whether the pool has taken it.
        """
        if stream.peer is not None:
            return self._take_frame(stream.peer, untrusted)
        identity = self._node.identity
        match label_of_untrusted(untrusted):
            case ForwardRequest.LABEL:
                request = ForwardRequest.from_body_untrusted(untrusted)
                subnet = subnet_of(stream.address)
                await stream.send(await identity.forwarder.forward(request, subnet))
                return True
            case RelayPoll.LABEL:
                proof = RelayPoll.from_body_untrusted(untrusted).proof
                sender = await identity.org_requests.verify_identity(proof)
                await identity.forwarder.polling.hold(sender, stream)
                return False
            case _:
                return await self.requests.serve(stream, untrusted)

    def _make_links(self) -> Links:
        driver = self._node.driver
        config = link_config(self._node.settings)
        post, has_room, post_last = driver.post, driver.has_room, driver.post_frame
        return Links(self.streams, post, has_room, self._serve, config, post_last=post_last)

    def _make_poller(self) -> Poller:
        node = self._node
        identity = node.identity
        return Poller(
            facades=node.facades,
            relays=identity.relays,
            prove=identity.org_requests.prove_identity,
            answer=identity.forwarder.answer,
            is_issuer=lambda: identity.issuer_service.is_open,
            has_root_key=lambda: bool(identity.org_renewal.signer.holder()),
            proxy=node.settings.outbound_proxy,
            log=node.log,
        )

    def _own_identity(self) -> OwnIdentity:
        node, own = self._node, self._node.own
        chain = node.identity.issuer_service.path_to(own.record)
        key = datagram_key(node.keyring.signer(DATAGRAM))
        above, versions = tuple(reversed(chain[:-1])), node.network.versions
        return OwnIdentity(own.peer, key, chain[-1], above, own.boot, versions)

    async def _watch_address(self, links: Links, nursery: trio.Nursery) -> None:
        """Announces a changed address and closes the links that used the old one.

        It also starts maintenance early after a suspend, or when an isolated node finds a peer.
        """
        node = self._node
        watch = clocks.Watch()
        is_alone = True
        linked: dict[PeerId, Link] = {}
        servers = node.networking.servers.by_name()
        while True:
            await trio.sleep(WATCH_INTERVAL_S)
            if servers != node.networking.servers.by_name():
                servers = node.networking.servers.by_name()
                self._servers_changed.set()
            self.catch_up.observe(nursery)
            was_alone = is_alone
            is_alone = node.network.is_alone
            has_jumped = watch.has_jumped()
            if has_jumped or (was_alone and not is_alone):
                self._maintenance_due.set()
            if has_jumped:
                node.standbys.resumed()
                node.identity.removal.resumed()
            elif is_alone and not was_alone:
                node.identity.removal.ask_now()
            was_linked = {} if has_jumped else linked
            linked = self._complete_links(links)
            if linked != was_linked:
                new = [peer for peer, link in linked.items() if link is not was_linked.get(peer)]
                nursery.start_soon(self._follow_relays, new)
                node.standbys.links_opened(new)
                node.agent_reports.links_opened(new)
            try:
                if await node.networking.addresses.announce_changes(node.driver.ask):
                    links.close_all()
            except (HiveError, OSError) as error:  # such as an unreadable key; the loop retries
                node.log.write("error", "address_not_followed", reason=str(error))

    def _complete_links(self, links: Links) -> dict[PeerId, Link]:
        """A link can open before its peer's addresses have arrived."""
        contacts = filter(None, map(self._node.network.contact, links.peers))
        return {
            contact.peer: links.link_to(contact.peer)
            for contact in contacts
            if contact.record and contact.is_reached and not contact.is_dead
        }

    async def _follow_relays(self, newly_linked: list[PeerId]) -> None:
        """Saves new relays at once, because this node depends on them if it expires."""
        node = self._node
        try:
            await node.identity.relays.save()
            await node.identity.org_requests.relay_queries.catch_up(newly_linked)
        except HiveError as error:
            node.log.write("warning", "relays_not_followed", reason=str(error))

    async def _follow_seeds(self) -> None:
        """Follows the seeds' DNS names, and greets a server that was added or has moved.

        A server cannot dial a laptop, and maintenance greets the seeds only while a node is alone.
        """
        seeds = self._node.networking.peer_cache
        while True:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(seeds.follow_names, self._reached_addresses, self._greet)
                await self._servers_changed.wait()
                nursery.cancel_scope.cancel()
            self._servers_changed = trio.Event()
            await self._bootstrap()

    async def greet_inviter(self, addresses: Sequence[str]) -> None:
        """Greets a member's new addresses now, and again while they are unreached."""
        await self._node.networking.peer_cache.set_inviter(addresses)
        self._node.identity.org_renewal.retry_soon()  # a greeting needs valid memberships
        await self._bootstrap()

    async def greet_known(self) -> None:
        """Greets the seeds, the servers and the peers of the last run."""
        await self._bootstrap()

    async def _bootstrap(self, *, is_alone: bool = True) -> None:
        cache = self._node.networking.peer_cache
        known = await (cache.gather() if is_alone else cache.gather_anew())
        if is_alone and not cache.greeted:
            # A founder has no seeds, and its backup has the relays but not the file `peers`.
            known += tuple(parsed(relay.address for relay in self._node.identity.relays.known()))
        if known:
            await self._greet(known)

    async def _greet(self, addresses: tuple[Address, ...]) -> None:
        await self._node.driver.ask(Join(addresses))

    def _reached_addresses(self) -> set[Address]:
        """The addresses of live peers, and this node's own, because a seed may name it."""
        own = self._node.networking.addresses
        live = (x for x in self._node.network.contacts() if x.is_reached and not x.is_dead)
        found = {(at.host, at.port) for each in live for at in each.all_endpoints}
        return found | {each for each in (own.udp, own.tls) if each}

    async def _maintain(self, links: Links) -> None:
        """Periodically renews records, contacts known addresses and closes expired links.

        A node without a valid record cannot write or replicate, so it retries sooner, with backoff.
        """
        node, failures = self._node, Failures()
        while True:
            with self._logging_failure():
                node.store.require_in_place()  # these steps write keys and files by their paths
                await node.renewer.renew_what_is_due()
                self._follow_own_record()
                for kind, days in node.identity.renewal.warnings():
                    hint = "run `hive doctor` for renewal instructions"
                    node.log.write("warning", f"{kind}_ending", days_left=days, hint=hint)
                self._save_addresses()
                await self._bootstrap(is_alone=node.network.is_alone)
            with self._logging_failure():
                links.close_ended(self.has_live_record)
            if is_valid := node.records.live_chain(node.own.record) is not None:
                failures.reset()
            pause_s = CHECK_INTERVAL_S if is_valid else failures.next_pause_s(RENEWAL_RETRIES)
            if node.identity.standby_keys.has_unstored_key:  # its pool cannot use it until then
                pause_s = UNSTORED_KEY_RETRY_S
            with trio.move_on_after(pause_s):
                await self._maintenance_due.wait()
            self._maintenance_due = trio.Event()

    @contextmanager
    def _logging_failure(self) -> Iterator[None]:
        try:
            yield
        except (HiveError, OSError) as error:
            hint = getattr(error, "hint", "")
            self._node.log.write("warning", "upkeep_failed", reason=str(error), hint=hint)

    def _save_addresses(self) -> None:
        node = self._node
        writes = node.networking.org_peers.remembered(node.networking.addresses.tls)
        writes += node.identity.relays.writes()
        node.store.submit(writes + node.identity.last_contact.note(), lambda error: None)
