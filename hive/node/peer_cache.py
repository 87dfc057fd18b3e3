"""Addresses to try at start: bootstrap settings, DNS names and previously seen peers.

Only the operator's names are resolved, and those of servers that the root's holders have approved.
They are resolved again periodically, and with back-off while a seed is unreached, so seeds can move
without a restart. Every address must authenticate. The names in an invite that the operator
accepts are resolved once.

The file `peers` in the home lists one address per line. It may be deleted, edited or copied;
invalid lines are skipped.
"""

from __future__ import annotations

import socket
from collections.abc import Awaitable, Callable, Collection, Iterable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Final

import trio

from hive.addresses import Address, format_address, is_numeric, parse_seed
from hive.errors import ConfigError
from hive.files import replace_file
from hive.node.concurrency.waiting import Failures, delays_s
from hive.node.facades.network import Network
from hive.node.home import Home
from hive.node.reporting.logs import Log
from hive.protocol.limits.bounded import in_turn
from hive.protocol.peer import Peer
from hive.protocol.ports import PutMeta, StoreReader, Write

if TYPE_CHECKING:
    from hive.protocol.connections.handshake import KnownPeer

RESOLVE_TIMEOUT_S: Final = 5
NAMES_INTERVAL_S: Final = 600
"""The interval at which bootstrap names are resolved again."""
UNREACHED_RETRIES: Final = delays_s(2, 30)
"""The pauses between lookups while a named seed is unreached."""
GREETED_COUNT_MAX: Final = 1_024
ADDRESSES_PER_NAME_MAX: Final = 16
PEERS_MAX: Final = 64
_FILE_BYTES_MAX: Final = 64 * 1024


class PeerCache:
    """The addresses that a node contacts when it starts or is isolated."""

    def __init__(
        self,
        home: Home,
        bootstrap: Sequence[str],
        log: Log,
        servers: Callable[[], Sequence[Address]] = tuple,
    ) -> None:
        self._home = home
        self._log = log
        self._bootstrap = [parse_seed(text) for text in bootstrap]
        self.servers = servers
        self._resolved: dict[Address, tuple[Address, ...]] = {}
        self._latest: dict[Address, tuple[Address, ...]] = {}
        """Each name's last answer, which may be newer than the one in `seeds`."""
        self._asked_at = 0.0
        self.inviter: Sequence[Address] = ()
        """The addresses in the last invite that this member accepted since it started."""

    @property
    def _configured(self) -> list[Address]:
        return list(dict.fromkeys((*self._bootstrap, *self.servers())))

    @property
    def seeds(self) -> tuple[Address, ...]:
        """The configured addresses, with each name replaced by its last resolution."""
        found: list[Address] = []
        for each in self._configured:
            found += [each] if is_numeric(each[0]) else self._resolved.get(each, ())
        return tuple(dict.fromkeys(found))

    @property
    def greeted(self) -> tuple[str, ...]:
        """For display: the configured addresses, with unresolved names marked, and the peers of the
        last run."""
        is_known = {at: is_numeric(at[0]) or at in self._resolved for at in self._configured}
        marked = [format_address(at) + " (unresolved)" * (not is_known[at]) for at in is_known]
        return tuple(dict.fromkeys((*marked, *map(format_address, self.remembered()))))

    async def set_inviter(self, texts: Sequence[str]) -> None:
        """An invite gives a server by its DNS name, which this node may not know yet."""
        answers = await self._resolve_all(_valid_seeds(texts))
        resolved = [address for answer in answers.values() for address in answer]
        self.inviter = parsed(texts) + resolved

    async def gather(self) -> tuple[Address, ...]:
        """Resolves the seeds again, and returns them followed by the peers of the last run."""
        self._resolved |= await self._answers()
        return tuple(dict.fromkeys((*self.seeds, *self.remembered(), *self.inviter)))

    async def gather_anew(self) -> tuple[Address, ...]:
        """Like `gather`, but returns nothing unless a periodic resolution finds a new address. It
        leaves `seeds` unchanged, because a node with peers derives its own address from them."""
        if trio.current_time() < self._asked_at + NAMES_INTERVAL_S:
            return ()
        return await self._gather_if_moved()

    async def follow_names(
        self,
        reached: Callable[[], Collection[Address]],
        greet: Callable[[tuple[Address, ...]], Awaitable[object]],
    ) -> None:
        """Looks the names up again while one has no address, or an address that is not `reached`.

        Returns at once if no seed is a name.
        """
        names, failures = [each for each in self._configured if not is_numeric(each[0])], Failures()
        while names:
            await failures.pause(UNREACHED_RETRIES)
            live, answers = reached(), [self._latest.get(name) for name in names]
            if all(answer and all(each in live for each in answer) for answer in answers):
                failures.reset()
            elif addresses := await self._gather_if_moved():
                self._resolved = self._latest | self._resolved  # a name's first answer is a seed
                await greet(addresses)

    async def _gather_if_moved(self) -> tuple[Address, ...]:
        """Resolves the names. Returns every address to greet if one is new, and otherwise none."""
        before = self._latest_addresses()
        await self._answers()
        found = self._latest_addresses()
        if all(each in before for each in found):
            return ()
        return tuple(dict.fromkeys((*found, *self.seeds, *self.remembered())))[:GREETED_COUNT_MAX]

    def _latest_addresses(self) -> list[Address]:
        return [each for answer in self._latest.values() for each in answer]

    async def _answers(self) -> dict[Address, tuple[Address, ...]]:
        """Resolves the configured names, omitting those that fail."""
        self._asked_at = trio.current_time()
        answers = await self._resolve_all(self._configured)
        self._latest |= answers
        return answers

    async def _resolve_all(self, seeds: Iterable[Address]) -> dict[Address, tuple[Address, ...]]:
        answers: dict[Address, tuple[Address, ...]] = {}
        async with trio.open_nursery() as nursery:
            for seed in seeds:
                if not is_numeric(seed[0]):
                    nursery.start_soon(self._resolve, seed, answers)
        return answers

    async def _resolve(self, named: Address, into: dict[Address, tuple[Address, ...]]) -> None:
        host, port = named
        try:
            with trio.fail_after(RESOLVE_TIMEOUT_S):
                answers = await trio.socket.getaddrinfo(host, port, type=socket.SOCK_DGRAM)
        except (OSError, UnicodeError, trio.TooSlowError) as error:
            self._log.write("warning", "name_unresolved", name=host, reason=str(error) or "timeout")
            return
        found = dict.fromkeys((str(answer[4][0]), port) for answer in answers)
        numeric = [address for address in found if is_numeric(address[0])]
        into[named] = tuple(numeric[:ADDRESSES_PER_NAME_MAX])

    def remembered(self) -> list[Address]:
        """The peers of the last run."""
        try:
            with self._home.peers.open("rb") as file:
                text = file.read(_FILE_BYTES_MAX).decode("utf-8", "replace")
        except OSError:
            return []
        return parsed(text.splitlines())[:PEERS_MAX]

    def remember(self, peers: Iterable[Address]) -> None:
        """Saves peers for the next start. An empty list leaves the file unchanged."""
        lines = [format_address(peer) for peer in peers][:PEERS_MAX]
        if not lines:
            return
        path = self._home.peers
        content = ("\n".join(lines) + "\n").encode()
        with suppress(OSError):  # a missing or unreadable file is replaced
            if path.read_bytes() == content:
                return
        try:
            replace_file(path, content, temporary=path.with_suffix(".partial"))
        except OSError as error:
            self._log.write("warning", "peers_not_kept", reason=str(error))


def parsed(lines: Iterable[str]) -> list[Address]:
    """The lines that are numeric addresses."""
    return [address for address in _valid_seeds(lines) if is_numeric(address[0])]


def _valid_seeds(lines: Iterable[str]) -> list[Address]:
    found: list[Address] = []
    for line in lines:
        try:
            address = parse_seed(line.strip())
        except ConfigError:
            continue
        found.append(address)
    return found


KIN_META: Final = "kin"
ADDRESS_COUNT_MAX: Final = 64
GUESS_COUNT_MAX: Final = 16


class OrgPeers:
    """Tracks the addresses of this organisation's other nodes."""

    def __init__(self, peer: Peer, reader: StoreReader, peer_cache: PeerCache) -> None:
        self._network = Network(peer)
        self._reader = reader
        self._peer_cache = peer_cache

    def addresses(self, own: tuple[str, int] | None) -> list[str]:
        """Where to ask for a renewal: this organisation's nodes, then the bootstrap peers."""
        return list(dict.fromkeys((*self._known(), *self._unconfirmed(), *self._confirmed(own))))

    def _unconfirmed(self) -> list[str]:
        """Guessed TLS addresses of this organisation's nodes whose handshake is incomplete.

        A node with an expired record cannot finish a handshake, and still has to reach its issuer.
        The TLS port is probably the UDP port or one used before. A wrong guess is harmless, because
        replies are verified, and guesses are never stored.
        """
        ports = [port for _, port in parsed(self._lines(KIN_META))]
        endpoints = [each.endpoint for each in self._network.org_contacts() if each.record is None]
        guesses = [(at.host, at.port) for at in endpoints]
        guesses += [(at.host, port) for port in ports for at in endpoints]
        return [format_address(each) for each in dict.fromkeys(guesses)][:GUESS_COUNT_MAX]

    def _confirmed(self, own: tuple[str, int] | None) -> list[str]:
        seeds = map(format_address, self._peer_cache.seeds)
        found = dict.fromkeys((*self._known(), *self._lines(KIN_META), *seeds))
        left_out = format_address(own) if own else ""
        return [address for address in found if address != left_out]

    def remembered(self, own: tuple[str, int] | None) -> list[Write]:
        """Saves all contacts' addresses in the `peers` file. Returns the store write that saves the
        addresses of this organisation's nodes."""
        met = [(each.endpoint.host, each.endpoint.port) for each in self._contacts()]
        self._peer_cache.remember(met + self._network.former_addresses())
        found = list(dict.fromkeys((*self._known(), *self._confirmed(own))))
        return [PutMeta(KIN_META, "\n".join(found[:ADDRESS_COUNT_MAX]).encode())]

    def _known(self) -> list[str]:
        return [
            format_address((each.endpoint.host, each.record.addresses[0].tls_port))
            for each in self._contacts()
            if each.record is not None and self._network.is_of_own_org(each)
        ]

    def _contacts(self) -> list[KnownPeer]:
        """Contacts with a record, live ones first, interleaved by organisation."""
        known = [each for each in self._network.contacts() if each.record]
        live = [each for each in known if each.is_reached and not each.is_dead]
        gone = [each for each in known if each.is_dead or not each.is_reached]
        return [each for part in (live, gone) for each in in_turn(part, lambda of: of.chain.org)]

    def _lines(self, name: str) -> list[str]:
        kept = self._reader.meta(name) or b""
        return kept.decode("utf-8", "replace").splitlines()
