"""The node: store, custody, peer, driver and network joined under one nursery.

`running` opens a home and yields a running node, with or without a network; `up` is the daemon.
Order of closing: goodbyes first, then the network, then what waits for the disk, then the store.
"""

from __future__ import annotations

import gc
import shutil
import signal
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import cached_property, partial
from typing import TYPE_CHECKING, Final

import trio

from hive.custody.file import FileKeyring
from hive.custody.outside import OutsideKeys
from hive.custody.passphrase import Passphrase
from hive.errors import DAMAGED_HINT, HiveError, NotPermitted, StoreError
from hive.node import clocks, signing
from hive.node.config import NodeConfig, cache_folder, ssh_agent
from hive.node.facades.approvals import Approvals
from hive.node.facades.governance import Governance
from hive.node.facades.history import History
from hive.node.facades.network import Network
from hive.node.facades.privacy import PrivacyBudgets
from hive.node.facades.records import Records
from hive.node.facades.rendering import Renderer
from hive.node.facades.retention import Retention
from hive.node.facades.writes import Writes
from hive.node.home import DATAGRAM, NODE, Home, datagram_key, software_key
from hive.node.identity.addresses import WATCH_INTERVAL_S, AdvertisedAddresses, bind
from hive.node.identity.agent_table import AgentTable
from hive.node.identity.agents import Agents
from hive.node.identity.certificate import NodeCertificate
from hive.node.identity.devices import DeviceMonitor
from hive.node.identity.records import (
    datagram_renewed,
    federation_of,
    find,
    is_copied,
    next_boot,
    peer_record,
)
from hive.node.identity.renewal import CHECK_INTERVAL_S, RecordRenewal
from hive.node.identity.restore import await_rebirth, be_reborn
from hive.node.identity.rotation import end_former_generations
from hive.node.identity.sessions import Sessions
from hive.node.issuer.client import ask_for_renewal
from hive.node.issuer.copy_watch import CopyWatch
from hive.node.issuer.head_collector import HeadCollector
from hive.node.issuer.messages import RENEW_AGENT, RenewalLetter, RenewalReply
from hive.node.issuer.server import IssuerServer
from hive.node.issuer.service import IssuerService
from hive.node.logs import Log
from hive.node.metrics import Metrics
from hive.node.network.datagrams import Datagrams
from hive.node.network.links import Links, free_port_like
from hive.node.network.peer_cache import OrgPeers, PeerCache
from hive.node.network.trust_lookup import TrustLookup
from hive.node.orgs.exchange import RequestExchange
from hive.node.orgs.ledger import RequestLedger
from hive.node.presets import datagram_config, link_config, peer_config, stream_config
from hive.node.recall import Recaller
from hive.node.runtime.driver import Driver
from hive.node.runtime.eraser import Eraser
from hive.node.runtime.graph_indexer import GraphIndexer
from hive.node.runtime.indexer import Indexer, is_made_from
from hive.node.runtime.questions import Questions
from hive.node.runtime.replication_lag import sample_lag
from hive.node.runtime.scrubber import Scrubber
from hive.node.signers import Signers
from hive.policy.durability import ReplicatedDurability
from hive.policy.epochs import OneEpoch
from hive.protocol import events
from hive.protocol.commands import AdmitRecords, Join, Leave
from hive.protocol.config import PeerPorts
from hive.protocol.consensus.service import TransferLeadership
from hive.protocol.core import OwnNode
from hive.protocol.discovery.contact import Address
from hive.protocol.peer import Peer
from hive.protocol.persistence.damage import damaged_records
from hive.protocol.policy.vouching import Vouching
from hive.protocol.refusals import BODY_MISMATCH
from hive.search.backend import SearchBackend
from hive.search.models import make_embedder, make_reranker, require_installed
from hive.store.backup import RESTORED
from hive.store.lmdb.store import LmdbStore
from hive.store.postgres.url import require_usable
from hive.transport.contexts import TlsContexts
from hive.transport.datagram import DatagramMachine
from hive.transport.events import IdentityRenewed, OwnIdentity
from hive.transport.frames import StreamPeer
from hive.transport.interfaces import Interfaces
from hive.transport.streams import TlsStreams
from hive.transport.udp import UdpCarrier
from hive.trust.envelope import parse_untrusted
from hive.trust.records import NodeRecord
from hive.trust.tls import leaf_pem
from hive.wire.ids import RecordId
from hive.wire.randomness import Stream

if TYPE_CHECKING:
    from hive.node.runtime.postgres_follower import PostgresFollower
    from hive.search.embedders.static import Embedder
    from hive.search.index import SearchIndex, SearchIndexConfig

SEED_BYTES: Final = 32
GOODBYE_S: Final = 1.5
SWITCH_INTERVAL_S: Final = 0.0001
"""How long a busy thread keeps the interpreter. The disk writer asks for it several times a commit:
the default of 5 ms starves it, and 0.5 ms delays the slowest writes by milliseconds."""
EMBEDDED_ADDRESS: Final = Address("127.0.0.1", 1, 1)


class Node:
    """An opened home: everything that a running node consists of."""

    def __init__(
        self,
        home: Home,
        settings: NodeConfig,
        keyring: FileKeyring,
        store: LmdbStore,
        log: Log,
    ) -> None:
        self.home = home
        self.settings = settings
        self.keyring = keyring
        self.store = store
        self.log = log
        self.metrics = Metrics()
        self.signers = Signers(keyring, OutsideKeys(home.keys, ssh_agent))
        boot, kept = next_boot(store)
        store.apply([kept])
        identity = find(home, store, keyring, boot)
        self.signers.refresh()
        self.is_copy = identity.is_copy or store.is_read_only
        self.peer = self._make_peer(identity.own)
        self.peer.governance.log.is_copy = self.is_copy
        self.peer.recover(clocks.read(), is_restored=bool(store.meta(RESTORED)))
        core = self.peer.core
        vouching = Vouching(core, self.peer.governance.log)
        self.issuer_service = IssuerService(
            core.trust, core.own, self.signers, store, self.metrics.counts, vouching
        )
        self.renewal = RecordRenewal(core, self.signers, keyring)
        self.renewal.finish_rotations()
        records = self.peer.record_sync
        self.sessions = Sessions(core, records, self.signers, keyring, self.admits, log)
        self.agents = Agents(
            AgentTable(home.path),
            core,
            records.agents,
            self.signers,
            self.issuer_service,
            self.renewal,
            self.admit,
            lambda letter: self._renew(letter, is_online=self.address is not None),
            log,
        )
        self.certificate = NodeCertificate(home.leaf, core, self.issuer_service, log)
        self.peer_cache = PeerCache(home, settings.bootstrap, log)
        self.org_peers = OrgPeers(self.peer, store, self.peer_cache)
        reranker = make_reranker(
            settings.rerank_count, cache_folder(), settings.model_folder(home.path)
        )
        self.indexer = Indexer(store, self._open_projection, self._projection_failed, reranker)
        self.driver = Driver(
            self.peer, store, self.signers, self.indexer, metrics=self.metrics, log=log
        )
        self.federation, self.own = core.federation, core.own
        self.trust, self.access = core.trust, core.access
        self.approvals = Approvals(self.peer)
        self.budgets = PrivacyBudgets(self.peer)
        self.governance = Governance(self.driver)
        self.history = History(self.peer)
        self.network = Network(self.peer)
        self.records = Records(core)
        self.render = Renderer(core)
        self.retention = Retention(self.peer)
        self.writes = Writes(self.peer)
        self.recaller = Recaller(self.driver, self.indexer)
        self.head_collector = HeadCollector(
            self.driver, lambda: self.address is not None, self.peer_cache
        )
        self.copy_watch = CopyWatch(
            self.peer, self.issuer_service, self.admit, log, self.head_collector
        )
        self.scrubber = Scrubber(store, self.driver)
        self.driver.on_news = self._on_news
        self.devices = DeviceMonitor(self.signers, self.driver, log, self.renew_what_is_due)
        self.graph = GraphIndexer(
            None if store.is_read_only else home.graph, store, core.trust, log
        )
        self.postgres = self._make_postgres() if settings.postgres_url else None
        self.eraser = Eraser(
            home, store, self.driver, self.driver.followers, settings.erase_within_s, self.postgres
        )
        self.peer.erasure.on_disk = self.eraser.progress
        self.questions = Questions(self.driver, self.graph)
        self.driver.evaluate = self.questions.serve
        self.indexer.is_local = not (self.postgres and self.postgres.searches)
        for follower in filter(None, (self.graph, self.questions.aggregator, self.postgres)):
            self.driver.followers.add(follower)
        self.tls_contexts = TlsContexts(None, ())
        book = TrustLookup(self.peer.core.trust)
        self.streams = TlsStreams(stream_config(settings), self.tls_contexts, book)
        signer, seeds = partial(keyring.signer, NODE), lambda: self.peer_cache.seeds
        self.addresses = AdvertisedAddresses(settings, self.peer.core.own, signer, seeds, log)
        self.org_requests = RequestExchange(
            self.peer, RequestLedger(core, store, self.admit), signer, log
        )
        self.stop = trio.Event()
        self.on_reload: list[Callable[[], None]] = []
        """Called in order on SIGHUP. Each logs its own failure."""
        self._woken = trio.Event()
        self.is_reborn = False
        self.nursery: trio.Nursery

    @cached_property
    def _embedding(self) -> tuple[Embedder, SearchIndexConfig]:
        folder = self.settings.model_folder(self.home.path)
        embedder, config = make_embedder(self.settings.embedder, cache_folder(), folder)
        return embedder, replace(config, memory_mib_max=self.settings.search_memory_mib_max)

    def empty_index(self) -> SearchIndex:
        """An index in memory with this node's embedder. Call it in a worker thread."""
        from hive.search.index import SearchIndex

        return SearchIndex(None, *self._embedding)

    def _make_postgres(self) -> PostgresFollower:
        require_usable(self.settings.postgres_url)
        from hive.node.runtime.postgres_follower import PostgresFollower

        return PostgresFollower(
            self.home, self.settings, self.store, self.driver, is_copy=self.is_copy
        )

    def _on_news(self, news: events.News) -> None:
        match news:
            case events.TrustNews(label=label, outcome="admitted"):
                self.copy_watch.admitted(label)
            case events.RefusedNews(refusal, None, delta) if refusal.reason is BODY_MISMATCH:
                self.scrubber.request(delta)
            case events.RefusedNews(refusal, None) if "damaged" in refusal.detail:
                self.scrubber.request()
            case _:
                pass

    def _open_projection(self) -> SearchBackend:
        """Vectors and words, loaded only where something is searched or a daemon runs."""
        if self.store.is_read_only:
            return self.empty_index()
        if self.postgres and self.postgres.searches:
            return self.postgres.open_index(*self._embedding)
        from hive.search.index import SearchIndex

        made = self._embedding
        opened = SearchIndex(self.home.recall, *made)
        if not is_made_from(opened, self.store):
            self.log.write("warning", "projection_rebuilt", reason="it belongs to another store")
            opened.close()
            shutil.rmtree(self.home.recall)
            opened = SearchIndex(self.home.recall, *made)
        for notice in opened.notices:
            self.log.write("warning", "projection_rebuilt", reason=notice)
        return opened

    def _projection_failed(self, reason: str) -> None:
        self.log.write("error", "projection_not_saved", reason=reason)

    def _make_peer(self, own: OwnNode) -> Peer:
        held = self.keyring.signer(NODE)
        return Peer(
            peer_config(self.settings),
            federation_of(self.settings.federation, self.store),
            own,
            peer_record(own, held, (EMBEDDED_ADDRESS,), 0),
            PeerPorts(
                reader=self.store,
                custody=self.signers,
                epochs=OneEpoch(),
                law=self.settings.rules(),
                durability=ReplicatedDurability(),
            ),
            seed=clocks.entropy(SEED_BYTES),
        )

    @property
    def address(self) -> tuple[str, int] | None:
        """Where this node hears datagrams, as others were told."""
        return self.addresses.udp

    @property
    def tls_address(self) -> tuple[str, int] | None:
        """Where this node accepts streams, as others were told."""
        return self.addresses.tls

    # Own records.

    async def renew_what_is_due(self) -> None:
        """Renews by this node's own desk, or asks the organisation's other nodes."""
        try:
            self.renewal.follow_rotations()
            await self.admit_some(await signing.run(self.renewal.renew_household))
        except HiveError as error:
            self.log.write("error", "household_not_renewed", reason=str(error), hint=error.hint)
        if self.is_copy:
            return
        if not self.signers.is_current:
            self.signers.refresh()
        await self.admit_some(self._overlooked())
        is_online = self.address is not None
        if await self.certificate.reissue_in_device() and is_online:
            self.present_identity()
        for letter in await self.renewal.searches() if is_online else ():
            await self._renew(letter, is_online=True)
        for letter in await self.renewal.due_letters(
            is_leaf_missing=is_online and not self.certificate.kept_or_made()
        ):
            await self._renew(letter, is_online=is_online)
        await self.sessions.renew(self.renewal.agents())
        await self.agents.maintain()
        if is_online or self.issuer_service.is_open:
            await end_former_generations(self)

    async def renew_for_reading(self) -> None:
        """Lets the agents of a read-only home recall, if it has the keys. No record is stored."""
        try:
            await self.admit_some(await signing.run(self.renewal.renew_household))
            for letter in await self.renewal.due_letters(is_leaf_missing=False):
                if letter.kind == RENEW_AGENT and (
                    reply := (await self.answer_to(letter, is_online=False))[0]
                ):
                    await self.admit(reply.records)
        except HiveError as error:
            self.log.write("warning", "not_renewed", reason=str(error), hint=error.hint)

    def _overlooked(self) -> list[bytes]:
        """Own records that count now, where a clock that was ahead had others taken up."""
        trust, own = self.peer.core.trust, self.peer.core.own
        used = {own.record, *self.peer.record_sync.agents.values()}
        node = self.issuer_service.newest_of(own.key, own.org)
        newest = (node or own.record, *(each.id for each in self.renewal.agents().values()))
        found = (trust.signed(each) for each in newest if each not in used)
        return [signed.to_bytes() for signed in found if signed is not None]

    async def _renew(self, letter: RenewalLetter, *, is_online: bool) -> None:
        reply, heard = await self.answer_to(letter, is_online=is_online)
        if reply is not None:
            await self.take_renewal(reply)
        elif heard:
            self.log.write(
                "warning", "renewal_unanswered", kind=letter.kind, reason=[*map(str, heard)]
            )

    async def answer_to(
        self, letter: RenewalLetter, *, is_online: bool = True
    ) -> tuple[RenewalReply | None, list[HiveError]]:
        """What the own desk grants, else another node of the organisation; and why others not."""
        refusals: list[HiveError] = []
        if self.issuer_service.may_renew(letter.kind):
            reply, _ = await signing.run(self.issuer_service.renew, letter)
            if not reply.refusal:
                return reply, []
            refusals.append(NotPermitted(reply.refusal))
        elif self.issuer_service.closed:
            refusals.append(self.issuer_service.closed)
        if not is_online:
            return None, refusals
        renews = partial(self.renews, letter)
        chain = (
            self.issuer_service.path_to(RecordId(letter.record_id)) if any(letter.record_id) else ()
        )
        granted, heard = await ask_for_renewal(
            self.org_peer_addresses(), letter, renews, chain=chain, on_evidence=self.admit
        )
        return granted, refusals + heard

    def org_peer_addresses(self) -> list[str]:
        """Where nodes of this organisation answer streams; where they were last, and bootstrap."""
        return self.org_peers.addresses(self.tls_address)

    async def admit_some(self, envelopes: Sequence[bytes]) -> None:
        """The same as `admit`, which asks the peer for nothing where there is nothing."""
        if envelopes:
            await self.admit(envelopes)

    async def admit(self, envelopes: Sequence[bytes]) -> tuple[str, ...]:
        """Takes records through the peer's door; one outcome each."""
        answer = await self.driver.ask(AdmitRecords(tuple(envelopes)))
        return getattr(answer, "outcomes", ())

    async def admits(self, envelopes: Sequence[bytes]) -> bool:
        """The same, of a chain of records; whether the last of them is good."""
        return (await self.admit(envelopes))[-1:] == ("admitted",)

    async def renews(self, letter: RenewalLetter, envelopes: Sequence[bytes]) -> bool:
        """The same; and whether that one comes after the record of the letter: whoever answers may
        say a former one again."""
        if not await self.admits(envelopes):
            return False
        trust, now_ms = self.peer.core.trust, clocks.read().wall_us // 1_000
        old = trust.recalled(RecordId(letter.record_id))
        new = trust.signed(parse_untrusted(envelopes[-1]).id)
        if old is None or new is None:  # a letter that looks for an agent names no record
            return old is None
        return trust.precedence(new, now_ms) > trust.precedence(old, now_ms)

    async def take_renewal(self, reply: RenewalReply) -> None:
        """Takes up new records of this node: datagram key, identity, TLS leaf."""
        await self.admit(reply.records)
        if reply.records and parse_untrusted(reply.records[-1]).id == self.peer.core.own.record:
            self.take_up(reply.leaf)

    def take_up(self, leaf: bytes) -> None:
        """Goes on under this node's newest record: datagram key, TLS leaf, identity."""
        signed = self.peer.core.trust.signed(self.peer.core.own.record)
        assert signed is not None
        assert isinstance(signed.record, NodeRecord)
        datagram_renewed(self.keyring, signed.record)
        self.signers.refresh()
        self.certificate.take(leaf)
        self.present_identity()

    def present_identity(self) -> None:
        """Shows the newest record, leaf and issuers from the next contact on."""
        self.tls_contexts.trust(TrustLookup(self.peer.core.trust).issuer_anchors())
        self.streams.trust_changed()
        leaf = self.certificate.kept_or_made()
        if leaf:
            self.tls_contexts.present(leaf_pem(leaf, software_key(self.keyring.signer(NODE))))
        if self.driver.datagrams is not None:
            self.driver.datagrams.feed(IdentityRenewed(self._own_identity()))

    def _follow_issuers(self) -> None:
        """The same whenever anybody attests an issuer: keys that the disk does not give just then
        are shown the next time, and end no node."""
        try:
            self.present_identity()
        except (HiveError, OSError) as error:
            self.log.write("error", "identity_not_shown", reason=str(error))

    def _own_identity(self) -> OwnIdentity:
        own = self.peer.core.own
        chain = self.issuer_service.path_to(own.record)
        key = datagram_key(self.keyring.signer(DATAGRAM))
        return OwnIdentity(own.peer, key, chain[-1], tuple(reversed(chain[:-1])), own.boot)

    # Network.

    async def serve(self, *, task_status: trio.TaskStatus[None]) -> None:
        """Opens both ports and carries the peer's traffic until cancelled.

        A copy without an identity of its own stays off the network: there it would be taken for
        the original.
        """
        if self.is_copy:
            task_status.started()
            await await_rebirth(self)
            return
        carriers: list[UdpCarrier] = []
        try:
            bind(carriers, self.settings, self.log)
            interfaces = Interfaces(carriers)
            stream = Stream(clocks.entropy(SEED_BYTES), "datagrams", self.peer.core.own.peer)
            machine = DatagramMachine(datagram_config(self.settings), self._own_identity(), stream)
            datagrams = Datagrams(machine, interfaces.transmit, self.driver.post)
            datagrams.receive_buffer_bytes = min(each.receive_buffer_bytes for each in carriers)
            datagrams.told_apart = self.log.apart
            reception = IssuerServer(
                self.issuer_service,
                self.store,
                self.admit,
                self.log,
                self.org_requests.answer,
                self.head_collector,
            )
            post, has_room = self.driver.post, self.driver.has_room
            config = link_config(self.settings)
            links = Links(self.streams, post, has_room, reception.serve, config)
            self.present_identity()
            async with trio.open_nursery() as nursery:
                udp = [carrier.address for carrier in carriers]
                fixed = self.settings.tls_port
                places = [(host, fixed or free_port_like(host, port)) for host, port in udp]
                ports = await nursery.start(links.run, places)
                self.addresses.serve(udp, ports)
                self.driver.datagrams, self.driver.links = datagrams, links
                self.driver.issuers_changed = self._follow_issuers
                await self.addresses.tell(self.driver.ask)
                for carrier in carriers:
                    nursery.start_soon(datagrams.receive, carrier, interfaces, self.driver.attend)
                    nursery.start_soon(datagrams.flush, carrier)
                nursery.start_soon(self._keep_up)
                nursery.start_soon(self.copy_watch.run)
                nursery.start_soon(self.scrubber.run)
                nursery.start_soon(sample_lag, self.driver)
                nursery.start_soon(self._follow_address, links)
                await self._bootstrap()
                task_status.started()
                await trio.sleep_forever()
        finally:
            self.driver.datagrams = self.driver.links = None
            for carrier in carriers:
                carrier.close()

    async def _follow_address(self, links: Links) -> None:
        """A machine that got another address says so, and leaves what hangs on the old one; who
        slept or was alone looks after its records, and keeps whom it met, at once."""
        watch, is_alone = clocks.Watch(), True
        while True:
            await trio.sleep(WATCH_INTERVAL_S)
            was_alone, is_alone = is_alone, self.peer.handshakes.is_alone
            if watch.has_jumped() or (was_alone and not is_alone):
                self._woken.set()
            try:
                if await self.addresses.tell(self.driver.ask):
                    links.close_all()
            except (HiveError, OSError) as error:  # its key cannot be read, say; the next look may
                self.log.write("error", "address_not_followed", reason=str(error))

    async def _bootstrap(self, *, is_alone: bool = True) -> None:
        found = self.peer_cache
        known = await (found.gather() if is_alone else found.gather_anew())
        if known:
            await self.driver.ask(Join(known))

    async def _keep_up(self) -> None:
        while True:
            try:
                await self.renew_what_is_due()
                for kind, days in self.renewal.warnings():
                    hint = "run `hive doctor` for renewal instructions"
                    self.log.write("warning", f"{kind}_ending", days_left=days, hint=hint)
                self.store.submit(self.org_peers.remembered(self.tls_address), lambda error: None)
                await self._bootstrap(is_alone=self.peer.handshakes.is_alone)
                if self.driver.links is not None:
                    self.driver.links.close_ended(self.still_counts)
            except (HiveError, OSError) as error:
                hint = getattr(error, "hint", "")
                self.log.write("warning", "upkeep_failed", reason=str(error), hint=hint)
            with trio.move_on_after(CHECK_INTERVAL_S):
                await self._woken.wait()
            self._woken = trio.Event()

    def still_counts(self, peer: StreamPeer) -> bool:
        """Whether the node at the other end of a stream still has a record that is good now."""
        core, now = self.peer.core, clocks.read()
        if core.live_chain(peer.node_record_id, now) is not None:
            return True
        newest = core.trust.node_chain(peer.inception)
        return newest is not None and core.live_chain(newest.leaf, now) is not None


@asynccontextmanager
async def running(
    home: Home,
    settings: NodeConfig,
    passphrase: Passphrase | None,
    *,
    is_online: bool,
    log: Log | None = None,
) -> AsyncIterator[Node]:
    """Opens a home and runs its peer; online it also listens. Closes everything at the end."""
    log = log or Log(level=settings.log_level)
    log.node = settings.name
    require_installed(
        settings.embedder, settings.model_folder(home.path), reranks=settings.rerank_count > 0
    )
    keyring = await trio.to_thread.run_sync(home.open_keyring, passphrase)
    store = await trio.to_thread.run_sync(home.open_store, settings, not is_online)
    try:
        if store.is_read_only:
            local = replace(settings, postgres_url="")
            async with _driven(Node(home, local, keyring, store, log)) as reader:
                await reader.renew_for_reading()
                yield reader
            return
        if is_copied(home, store):
            async with _driven(_opened(home, settings, keyring, store, log)) as copy:
                await copy.renew_what_is_due()
                await be_reborn(copy, is_online=is_online)
        async with _driven(_opened(home, settings, keyring, store, log, is_online)) as node:
            if node.postgres:
                await node.nursery.start(node.postgres.run, is_online)
            if node.indexer.is_local:
                await node.indexer.apply_erasures()
            await node.renew_what_is_due()
            if is_online:
                node.indexer.start()
                await node.nursery.start(node.serve)
            node.nursery.start_soon(node.eraser.run)
            await node.devices.statement_signed()
            node.nursery.start_soon(node.devices.run)
            try:
                yield node
                if node.postgres:
                    await node.postgres.finish(is_daemon=is_online)
                await node.eraser.finish(is_daemon=is_online)
            finally:
                with trio.CancelScope(shield=True):
                    await _say_goodbye(node, is_online)
    finally:
        with trio.CancelScope(shield=True):
            await trio.to_thread.run_sync(store.close)


def _require_own_chain(node: Node) -> None:
    """Without its chain a node cannot connect, so it could not repair its records while it runs."""
    core = node.peer.core
    if core.trust.signed(core.own.record) is None and damaged_records(node.store, core.federation):
        raise StoreError("this node's own trust records are damaged", hint=DAMAGED_HINT)


def _opened(
    home: Home,
    settings: NodeConfig,
    keyring: FileKeyring,
    store: LmdbStore,
    log: Log,
    is_online: bool = False,
) -> Node:
    """Repairs the store's indexes if they keep the node from starting."""

    def make() -> Node:
        node = Node(home, settings, keyring, store, log)
        if is_online:
            _require_own_chain(node)
        return node

    try:
        return make()
    except HiveError as error:
        if error.hint != DAMAGED_HINT or not (count := store.reindex()):
            raise
        log.write("warning", "indexes_repaired", reason=str(error), count=count)
    return make()


@asynccontextmanager
async def _driven(node: Node) -> AsyncIterator[Node]:
    """A node whose peer is being driven; its projections are saved at the end."""
    try:
        async with trio.open_nursery() as nursery:
            node.nursery = nursery
            await node.devices.ask_for_secrets()
            await nursery.start(node.driver.run)
            yield node
            nursery.cancel_scope.cancel()
    finally:
        with trio.CancelScope(shield=True):
            await trio.to_thread.run_sync(node.indexer.close)
            await node.graph.close()
            await node.agents.close()
            if node.postgres:
                node.postgres.database.close()


async def _say_goodbye(node: Node, is_online: bool) -> None:
    if is_online and not node.is_copy:
        node.store.submit(node.org_peers.remembered(node.tls_address), lambda error: None)
    if is_online and len(node.peer.handshakes.known):
        with trio.move_on_after(GOODBYE_S):
            if node.peer.governance.log.is_leader:
                await node.driver.ask(TransferLeadership())
            await node.driver.ask(Leave())
            await trio.sleep(GOODBYE_S / 2)


async def up(
    home: Home,
    settings: NodeConfig,
    passphrase: Passphrase | None,
    *,
    control: Callable[..., Awaitable[None]],
    ready: Callable[[Node], None],
) -> None:
    """The daemon: runs until SIGTERM, SIGINT or the `stop` verb. SIGHUP reloads."""
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    told = ready
    with trio.open_signal_receiver(signal.SIGTERM, signal.SIGINT, signal.SIGHUP) as signals:
        while True:
            async with (
                running(home, settings, passphrase, is_online=True) as node,
                trio.open_nursery() as nursery,
            ):
                await nursery.start(control, node)
                nursery.start_soon(_handle_signals, signals, node)
                gc.freeze()  # full collections walked all that was imported: pauses of 35 ms
                told(node)
                await node.stop.wait()
                nursery.cancel_scope.cancel()
            if not node.is_reborn:
                return
            told = _tell_nobody


def _tell_nobody(node: Node) -> None:
    """Who waited for the first start knows already."""


async def _handle_signals(signals: AsyncIterator[int], node: Node) -> None:
    async for number in signals:
        if number != signal.SIGHUP:
            node.stop.set()
            continue
        for reload in node.on_reload:
            reload()
        node.log.write("info", "reloaded")
