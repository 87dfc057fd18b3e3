"""Creates and finds a node's agents, and keeps only those in use in memory.

An agent with a key file is always loaded, and `RecordRenewal` renews it. Any other agent is a row
of the `AgentTable` and is *idle* until a call names it. It is then *active*: its record is verified
and pinned in the trust state, and its key is derived. An active agent is renewed at half its
record's lifetime. An idle one is left to expire, and its next call renews it first.

An agent stays active for 10 minutes after its last call. After a rotation of the issuer's key, the
idle agents are renewed once, 256 a minute. The last use is stored once a minute.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Awaitable, Callable, Container, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final, NamedTuple, TypeAlias, cast

import trio

from hive.batches import batched
from hive.custody.file import StoredKey
from hive.custody.signer import HeldKey
from hive.errors import ConfigError, HiveError, StateError, StoreError
from hive.federation.file import remedy_of
from hive.lazy_dataclass import dataclass
from hive.node import clocks
from hive.node.home import AGENT_PREFIX, require_agent_name
from hive.node.identity.agent_table import (
    CLIENT,
    DERIVED,
    KEYRING,
    AgentFilter,
    AgentRow,
    AgentTable,
)
from hive.node.identity.records import agent_renewal, is_due
from hive.node.identity.renewal import CHECK_INTERVAL_S, RecordRenewal
from hive.node.issuer.messages import RenewalLetter
from hive.node.issuer.service import IssuerService
from hive.node.issuer.standby import STANDBY_META
from hive.node.reporting.logs import Log
from hive.node.trust import signing
from hive.node.trust.signers import Signers
from hive.protocol.core import Core
from hive.trust.capability import Capability
from hive.trust.crypto.keys import PublicKey
from hive.trust.envelope import Signed
from hive.trust.identity.clones import retirements_of_sources, sources_of
from hive.trust.identity.issuing import narrowed, renew_agent
from hive.trust.identity.standbys import secret_exposures
from hive.trust.links import issuable_of
from hive.trust.records import AgentRecord, IssuerRecord, NodeRecord
from hive.trust.verification.chain import Chain
from hive.wire.ids import DIGEST_BYTES, Digest, Inception, RecordId, digest
from hive.wire.schema import Record

ACTIVE_COUNT_MAX: Final = 4_096
IDLE_AFTER_MS: Final = 10 * 60_000
URGENT_MS: Final = 2 * CHECK_INTERVAL_S * 1_000
"""A call waits for the renewal of a record that has less than this left."""
RETRY_MS: Final = 10_000
"""The pause between the renewals that calls cause, so that an unreachable issuer does not delay
every call. It also follows a success, so it has no backoff."""
USE_RESOLUTION_MS: Final = 60_000
COMMIT_COUNT: Final = 100
"""How many agents a bulk operation handles before it yields to the event loop."""
MOVED_PER_PASS: Final = 256
_SCANNED: Final = "scanned"
_MOVED: Final = "moved"
_ADOPTED: Final = "adopted"
_UNDER_ISSUER: Final = "under-issuer"
_EXPOSURES: Final = "exposures"

_Parent: TypeAlias = Signed[IssuerRecord] | Signed[NodeRecord]


@dataclass(frozen=True, slots=True)
class NewAgent:
    """An agent to create. Without a `key`, the node derives one."""

    name: str
    capabilities: Sequence[Capability]
    hours: int = 24
    origin: str = ""
    key: PublicKey | None = None
    next_key_digest: bytes = b""
    custody_class: str = ""
    is_shared: bool = False
    """True to derive the key from the seed that the organisation's nodes share."""

    @property
    def custody(self) -> str:
        return CLIENT if self.key and not self.is_shared else DERIVED


class Listed(NamedTuple):
    row: AgentRow
    signed: Signed[AgentRecord]
    last_use_ms: int


@dataclass(slots=True)
class _Active:
    row: AgentRow
    key: PublicKey
    touched_ms: int
    renewing: trio.Event | None = None
    retry_at_ms: int = 0


class Agents:
    """All agents of one node, wherever their keys are kept."""

    def __init__(
        self,
        table: AgentTable,
        core: Core,
        current: dict[Inception, RecordId],
        signers: Signers,
        issuer: IssuerService,
        renewal: RecordRenewal,
        admit: Callable[[Sequence[bytes]], Awaitable[tuple[str, ...]]],
        renew: Callable[[RenewalLetter], Awaitable[None]],
        log: Log,
        *,
        on_new_seed: Callable[[bytes], None],
        on_uses_saved: Callable[[Iterable[bytes]], None],
    ) -> None:
        """`current` is shared with the peer. It has the newest record of each loaded agent."""
        self.table = table
        self._core, self._current, self._signers = core, current, signers
        self._issuer, self._renewal, self._log = issuer, renewal, log
        self._admit, self._renew = admit, renew
        self._active: OrderedDict[Inception, _Active] = OrderedDict()
        """The active agents, least recently used first."""
        self.waiting_count = 0
        """The watches that wait for a change. So many more agents may be active."""
        self._unsaved_uses: dict[Inception, int] = {}
        self._adopting = trio.Lock()
        self._on_new_seed = on_new_seed
        self._on_uses_saved = on_uses_saved
        self._seed_checked_at = -1
        """The trust state's version at the last `ensure_seed`."""
        self.creating = trio.Lock()
        """Held from checking that a name is free until the agent with that name is stored."""

    @property
    def active_count(self) -> int:
        return len(self._active)

    # Look-ups.

    def find(self, name: str) -> Inception | None:
        """The agent with this name, or with this inception in hex."""
        if key := self._signers.public(AGENT_PREFIX + name):
            records = (signed.record for signed in self._core.trust.bearers_of(key))
            own = (Inception(each.inception) for each in records if isinstance(each, AgentRecord))
            if found := [each for each in own if each in self._current]:
                return found[-1]
        if len(name) == 2 * DIGEST_BYTES and not name.strip("0123456789abcdef"):
            inception = Inception(bytes.fromhex(name))
            return inception if self.record_of(inception) else None
        if row := self.table.get(name) or self._unlisted(name):
            return row.inception
        # A key file can have another name than its record, after `hive keys recover`.
        chains = (self._core.trust.chain_of(self._current[each]) for each in self.with_key_files())
        return next((chain.identity for chain in chains if chain and chain.name == name), None)

    def with_key_files(self) -> Iterator[Inception]:
        for key in self._signers.publics(AGENT_PREFIX).values():
            for signed in self._core.trust.bearers_of(key)[-1:]:
                if (inception := getattr(signed.record, "inception", None)) in self._current:
                    yield inception

    def name_of(self, agent: Inception) -> str:
        """The name under which `find` returns it; empty for an agent of another node."""
        for name, key in self._signers.publics(AGENT_PREFIX).items():
            records = (signed.record for signed in self._core.trust.bearers_of(key))
            if any(getattr(record, "inception", None) == agent for record in records):
                return name
        row = self.table.of(agent)
        return row.name if row else ""

    def has_key_file(self, agent: Inception) -> bool:
        return agent in self._current and agent not in self._active

    def newest_record(self, agent: Inception) -> Signed[AgentRecord] | None:
        """Of any agent of the organisation. It does not become active."""
        signed = self._newest(AgentRow("", agent, KEYRING))
        is_agent = signed is not None and isinstance(signed.record, AgentRecord)
        return signed if signed and is_agent and signed.record.org == self._core.own.org else None

    def local_name(self, record: AgentRecord, reserved: Container[str] = ()) -> str:
        """The name for a standby's agent. A name that is in use here keeps its meaning."""
        name = record.name
        if name in reserved or self._signers.public(AGENT_PREFIX + name) or self.table.get(name):
            return f"{name[:46]}-{record.inception.hex()[:8]}"
        return name

    def record_of(self, agent: Inception) -> RecordId | None:
        """The agent's newest record. An idle agent becomes active."""
        if active := self._active.get(agent):
            active.touched_ms = signing.record_time_ms()
            self._active.move_to_end(agent)
        elif agent not in self._current and (row := self._row_of(agent)):
            self._activate(row)
        return self._current.get(agent)

    def signed(self, name: str) -> Signed[AgentRecord] | None:
        """The newest record of the agent with this name. An idle agent becomes active."""
        if self._signers.public(AGENT_PREFIX + name):
            return self._renewal.agent(name)
        agent = self.find(name)
        record = self.record_of(agent) if agent else None
        return cast("Signed[AgentRecord]", self._core.trust.signed(record)) if record else None

    def row(self, name: str, record: AgentRecord) -> AgentRow:
        """The agent's row, or its equivalent for an agent with a key file."""
        inception = Inception(record.inception)
        row = None if self._signers.public(AGENT_PREFIX + name) else self._row_of(inception)
        return row or AgentRow(name, inception, KEYRING)

    def last_use_ms(self, agent: Inception) -> int:
        """When the agent last made a call, to the minute; 0 if it never did."""
        return self._unsaved_uses.get(agent) or self.table.last_use_ms(agent)

    async def page(self, wanted: AgentFilter, count: int) -> tuple[list[Listed], str]:
        """One page of matching agents in name order, and the next page's `after` ("" at the end).

        Listing an agent does not make it active.
        """
        await self.save_uses()
        rows = {row.name: row for row in self.table.page(wanted, count + 1)}
        with_files = self._renewal.agents()
        for name, signed in with_files.items():
            inception = Inception(signed.record.inception)
            if wanted.matches(name, signed.record, self.last_use_ms(inception)):
                rows[name] = AgentRow(name, inception, KEYRING)
        names, listed = sorted(rows)[:count], list[Listed]()
        for at, row in enumerate(map(rows.__getitem__, names), 1):
            if found := with_files.get(row.name) or self._newest(row):
                listed.append(Listed(row, found, self.last_use_ms(row.inception)))
            if at % COMMIT_COUNT == 0:
                await trio.lowlevel.checkpoint()
        return listed, names[-1] if len(rows) > count else ""

    def _row_of(self, agent: Inception) -> AgentRow | None:
        return self.table.of(agent) or self._unlisted(agent.hex())

    def _unlisted(self, name: str) -> AgentRow | None:
        """An agent with a derived key whose record is stored but has no row, as after a crash."""
        stored = self._core.trust.stored
        for series in stored.series_named(name) if stored and self._signers.derived else ():
            if record := self._derived_record(series):
                return AgentRow(record.name, Inception(record.inception), DERIVED)
        return None

    def _derived_record(self, series: bytes) -> AgentRecord | None:
        """An identity's first record, if it is an agent with a derived key and no key file."""
        stored = self._core.trust.stored
        signed = stored.oldest(series) if stored else None
        record = signed.record if signed else None
        if not isinstance(record, AgentRecord) or record.org != self._core.own.org:
            return None
        has_file = self._signers.public(AGENT_PREFIX + record.name)
        return record if not has_file and self._key_of(record) else None

    def _key_of(self, record: AgentRecord) -> HeldKey | None:
        return self._signers.derived.find(record.name, record.generation, record.key.digest)

    def _newest(self, row: AgentRow) -> Signed[AgentRecord] | None:
        trust, now_ms = self._core.trust, signing.record_time_ms()
        named = trust.named(row.inception.hex(), now_ms)
        own = [each for each in named if each.record.inception == row.inception]
        own.sort(key=lambda signed: trust.precedence(cast("Signed[Record]", signed), now_ms))
        agents = cast("list[Signed[AgentRecord]]", own)
        if row.custody == DERIVED and len({each.record.generation for each in agents}) > 1:
            agents = [each for each in agents if self._key_of(each.record)]
        return agents[-1] if agents else None

    # Activation.

    def _activate(self, row: AgentRow) -> None:
        signed = self._newest(row)
        key = self._key_of(signed.record) if signed and row.custody == DERIVED else None
        if signed is None or (key is None and row.custody == DERIVED):
            return
        self._signers.activate(AGENT_PREFIX + row.name, signed.record.key, key)
        self._active[row.inception] = _Active(row, signed.record.key, signing.record_time_ms())
        self._current[row.inception] = signed.id
        if len(self._active) > ACTIVE_COUNT_MAX + self.waiting_count:
            self.deactivate(next(iter(self._active)))

    def deactivate(self, agent: Inception) -> None:
        """Makes an active agent idle. Its next use reads its newest record again."""
        if active := self._active.pop(agent, None):
            self._current.pop(agent, None)
            self._signers.deactivate(AGENT_PREFIX + active.row.name, active.key)
            self._core.trust.unpin(active.key)

    def follow_rotation(self, agent: Inception) -> None:
        """Switches an active agent to the key of its newest record."""
        self.deactivate(agent)
        self.record_of(agent)

    async def move_to_key_file(self, signed: Signed[AgentRecord]) -> None:
        """Copies a derived key and its successor to a key file, so that later keys need no seed."""
        record, agent = signed.record, Inception(signed.record.inception)
        digests = record.key.digest, record.next_key_digest
        secrets = self._signers.derived.secrets(record.name, record.generation, digests)
        if len(secrets) < len(digests):
            raise next_key_missing(record.name)
        name = row.name if (row := self.table.of(agent)) else record.name
        self._signers.keyring.create(AGENT_PREFIX + name, secrets[0], secrets[1])
        self._signers.refresh()
        self.deactivate(agent)
        self._current[agent] = signed.id
        await self.table.remove(name)

    # Creation.

    def require_free(self, name: str) -> None:
        """Raises unless a new agent can have this name here. A revoked agent keeps its name."""
        require_agent_name(name)
        if self._renewal.agent(name) or self.table.get(name) or self._unlisted(name):
            raise StateError(
                f"agent {name!r} already exists on this node", hint="choose another name"
            )

    async def create(self, wanted: Sequence[NewAgent]) -> list[Signed[AgentRecord]]:
        """Issues and stores new agents, which start idle. If one name or capability is invalid,
        none is issued."""
        async with self.creating:
            await self._validate(wanted)
            if not all(new.key or new.is_shared for new in wanted):
                await self.ensure_seed()
            made: list[Signed[AgentRecord]] = []
            for batch in batched(wanted, COMMIT_COUNT):
                try:
                    made += await self._create(batch)
                except HiveError as error:
                    if not made:
                        raise
                    told = f"{error}; the first {len(made)} agents of this request were issued"
                    raise StateError(told, hint=error.hint) from None
            return made

    async def issue_again(self, new: NewAgent, agent: Inception) -> None:
        """Signs a new generation-0 record for an existing agent, superseding its current one."""
        async with self.creating:
            signed = self.newest_record(agent)
            assert signed is not None
            record = signed.record
            await self._create(
                [replace(new, key=record.key, next_key_digest=record.next_key_digest)]
            )

    async def ensure_seed(self) -> None:
        """Adds a seed if this node has none, or if a thief of a standby may have it."""
        version = self._core.trust.version
        if not self._signers.derived.seeds:
            await self.add_seed()
        elif version != self._seed_checked_at:
            known = self.table.note(_EXPOSURES)
            if any(exposure not in known for exposure in self._exposures()):
                self._signers.make_room_for_seed()
                await self.add_seed()
        self._seed_checked_at = version

    def _exposures(self) -> list[bytes]:
        return secret_exposures(self._core.trust, self._core.own.record)

    async def add_standby_seeds(self, seeds: Sequence[bytes]) -> None:
        """Their agents' rows come from the standby too, so the store needs no scan."""
        if not self._signers.derived:
            await self.table.set_note(_SCANNED, self._seeds_digest())
        for seed in seeds:
            self._signers.add_standby_seed(seed)

    async def add_seed(self) -> None:
        """Adds a seed for new derived keys. No agent uses it yet, so the table stays complete."""
        is_scanned = not self._signers.derived or self.table.note(_SCANNED) == self._seeds_digest()
        if not self._signers.derived:
            await self.table.set_note(_MOVED, self._authority())
        self._signers.add_seed()
        self._on_new_seed(self._signers.derived.seeds[-1])
        if exposures := self._exposures():
            await self.table.set_note(_EXPOSURES, b"".join(exposures))
        if is_scanned:
            await self.table.set_note(_SCANNED, self._seeds_digest())

    async def _validate(self, wanted: Sequence[NewAgent]) -> None:
        issuable, names = issuable_of(self._issuer.require_agent_parent()[0].record), set[str]()
        for each in wanted:
            require_hours(each.hours)
            self.require_free(each.name)
            if self._signers.public(AGENT_PREFIX + each.name):
                hint = f"use it with `hive agent issue {each.name}`, or choose another name"
                raise StateError(f"the keyring already has a key for {each.name!r}", hint=hint)
            if each.name in names:
                raise ConfigError(f"agent {each.name!r} is listed twice", hint="list it once")
            names.add(each.name)
            narrowed(issuable, each.capabilities)
            if len(names) % COMMIT_COUNT == 0:
                await trio.lowlevel.checkpoint()

    async def _create(self, wanted: Sequence[NewAgent]) -> list[Signed[AgentRecord]]:
        made = [await self._sign(each) for each in wanted]
        with trio.CancelScope(shield=True):  # an admitted record must get its row
            outcomes = await self._admit([signed.to_bytes() for signed in made])
            await self.table.add(
                (signed.record, each.custody, each.origin)
                for each, signed, outcome in zip(wanted, made, outcomes, strict=False)
                if outcome == "admitted"
            )
        if outcomes.count("admitted") < len(made):
            why = next(outcome for outcome in outcomes if outcome != "admitted")
            raise StateError(f"the new record was refused: {why}", hint=remedy_of(why))
        return made

    async def _sign(self, new: NewAgent) -> Signed[AgentRecord]:
        derived = self._signers.derived
        if new.key:
            key, next_digest = new.key, new.next_key_digest
        else:
            key, following = (
                derived.new(new.name, generation, is_shared=new.is_shared).public
                for generation in (0, 1)
            )
            next_digest = following.digest
        return await signing.run(
            self._issuer.agent,
            name=new.name,
            key=key,
            next_key_digest=Digest(next_digest),
            custody_class=new.custody_class or derived.custody_class,
            capabilities=new.capabilities,
            hours=new.hours,
        )

    # Use and renewal.

    async def use(self, agent: Inception) -> None:
        """Records a call by an agent, and renews its record first if that is about to expire."""
        if (record := self.record_of(agent)) is None:
            return
        if self._core.is_known_revoked(record):
            try:  # this node's former identity may have been retired a moment ago
                await self.adopt_from_retired_sources()
            except (StateError, StoreError) as error:
                self._log.write("error", "not_renewed", reason=str(error), hint=error.hint)
        self._unsaved_uses[agent] = now_ms = signing.record_time_ms()
        await self.renew_if_expiring(agent, now_ms)

    async def renew_if_expiring(self, agent: Inception, now_ms: int) -> None:
        """Renews an active agent's record if it is about to expire. A failure is only logged."""
        if agent in self._active and self._core.is_known_revoked(self._current[agent]):
            self.deactivate(agent)  # another node may have rotated its key
        record, active = self.record_of(agent), self._active.get(agent)
        if record and active:
            chain = self._core.trust.chain_of(record)
            is_member = self._core.member_chain(self._core.own.record, clocks.read()) is not None
            is_valid = Chain.is_valid_at if is_member else Chain.is_valid_within_org_at
            if not (chain and is_valid(chain, now_ms) and is_valid(chain, now_ms + URGENT_MS)):
                await self._renew_active(active)

    async def _renew_active(self, active: _Active) -> None:
        """Renews an active agent's record. Concurrent calls share one attempt."""
        if active.renewing is not None:
            await active.renewing.wait()
            return
        record = self._current.get(active.row.inception)
        named = self._signers.find(active.key.digest)
        if not record or not named or self._core.is_known_revoked(record):
            return
        if 0 < active.retry_at_ms - signing.record_time_ms() <= RETRY_MS:
            return
        active.renewing = trio.Event()
        try:
            await self._renew(agent_renewal(named.signer, record))
        finally:
            active.retry_at_ms = signing.record_time_ms() + RETRY_MS
            active.renewing.set()
            active.renewing = None

    async def follow_node_rotation(self) -> None:
        """After this node's key rotates, re-signs the agent records that the old key issued.

        Revoking the old key would otherwise revoke those agents too. Raises `StateError` if a new
        record is refused.
        """
        if (parent := self._issuer.node_as_issuer()) is None:
            return

        def is_wanted(chain: Chain) -> bool:
            is_revoked = self._core.trust.is_locally_revoked(chain)
            return not is_revoked and _is_under_former_key(chain, parent[0].record)

        await self._sign_all_again(is_wanted, *parent)

    async def adopt_from_retired_sources(self) -> None:
        """On a restored node, re-signs the agents that its former identity issued.

        Retiring that identity revokes every record that it signed. Until then it stays their only
        signer, because it may still be running. Agents that another revocation reaches stay out.
        """
        async with self._adopting:
            parent, trust = self._issuer.node_as_issuer(), self._core.trust
            if parent is None or not (retirements := retirements_of_sources(trust, parent[0])):
                return
            marker = digest("hive/agents-adopted", self._seeds_digest() + b"".join(retirements))
            if self.table.file.is_read_only or self.table.note(_ADOPTED) == marker:
                return

            def is_wanted(chain: Chain) -> bool:
                ended_by = set(trust.revocations_of(chain)).difference(trust.own_exits())
                return bool(ended_by) and all(each in retirements for each in ended_by)

            if self._signers.derived:
                await self._rebuild_rows()
            await self._sign_all_again(is_wanted, *parent)
            await self.table.set_note(_ADOPTED, marker)

    async def move_under_issuer(self) -> None:
        """On a node that became a full standby, re-signs the agents that its own key issued.

        Otherwise no other standby could renew them, and retiring this node would revoke them.
        """
        trust = self._core.trust
        if not self._core.reader.meta(STANDBY_META) or self.table.note(_UNDER_ISSUER):
            return
        async with self._adopting:
            issuer = self._issuer.issuer()
            own = trust.signed(self._core.own.record)
            if not (issuer and own and isinstance(own.record, NodeRecord)):
                return
            nodes = own.record.inception, *(source.inception for source in sources_of(own.record))

            def is_wanted(chain: Chain) -> bool:
                return chain.subjects[-2].inception in nodes and not trust.is_locally_revoked(chain)

            await self._sign_all_again(is_wanted, *issuer)
            await self.table.set_note(_UNDER_ISSUER, b"1")

    async def adopt_from(self, node: bytes, taken: Container[bytes]) -> None:
        """Re-signs the agents that a retiring node issued, once their keys are here.

        One of `taken` may have its newest record from the successor of an interrupted attempt.
        """

        def is_wanted(chain: Chain) -> bool:
            is_revoked = self._core.trust.is_locally_revoked(chain)
            parent = chain.subjects[-2]
            is_foreign = (
                parent.kind == NodeRecord.LABEL and parent.inception != self._core.own.inception
            )
            is_moving = parent.inception == node or (is_foreign and chain.identity in taken)
            return is_moving and not is_revoked

        async with self._adopting:
            await self._sign_all_again(is_wanted, *self._issuer.require_agent_parent())

    async def _sign_all_again(
        self, is_wanted: Callable[[Chain], bool], parent: _Parent, key: StoredKey
    ) -> None:
        await self._sign_again(list(self._renewal.agents().values()), is_wanted, parent, key)
        after = ""
        while rows := self.table.page(AgentFilter(after=after), COMMIT_COUNT):
            await self._sign_again(
                list(filter(None, map(self._newest, rows))), is_wanted, parent, key
            )
            after = rows[-1].name

    async def _sign_again(
        self,
        agents: Sequence[Signed[AgentRecord]],
        is_wanted: Callable[[Chain], bool],
        parent: _Parent,
        key: StoredKey,
    ) -> None:
        await trio.lowlevel.checkpoint()
        trust, now_ms, made = self._core.trust, signing.record_time_ms(), list[bytes]()
        for each in agents:
            trust.load(each.id, now_ms)
            if (chain := trust.chain_of(each.id)) and is_wanted(chain):
                signed = await signing.run(renew_agent, parent, key, each, not_before_ms=now_ms)
                made.append(signed.to_bytes())
        if made and (refused := [each for each in await self._admit(made) if each != "admitted"]):
            message = f"an agent's new record was refused: {refused[0]}"
            raise StateError(message, hint=remedy_of(refused[0]))
        if made:
            self.table.on_change([signed.record.inception for signed in agents])

    # Background work.

    async def maintain(self) -> None:
        """Renews active agents and unloads unused ones. Idle agents cost nothing here."""
        now_ms, outlived = signing.record_time_ms(), self._renewal.has_renewed_parent
        for agent, active in list(self._active.items()):
            record = self._current.get(agent)
            signed = self._core.trust.signed(record) if record else None
            if signed is None or abs(now_ms - active.touched_ms) > IDLE_AFTER_MS:
                self.deactivate(agent)
            elif is_due(cast("AgentRecord", signed.record), now_ms) or outlived(signed):
                await self._renew_active(active)
        try:
            await self.save_uses()
            if self._signers.derived and not self.table.file.is_read_only:
                await self._rebuild_rows()
                await self._leave_former_issuer()
        except StoreError as error:  # agents with key files still work
            self._log.write("error", "agent_table_failed", reason=str(error), hint=error.hint)

    async def save_uses(self) -> None:
        """Stores the times of last use that moved by a minute or more."""
        if self.table.file.is_read_only:
            return
        uses, self._unsaved_uses = self._unsaved_uses, {}
        if len(uses) <= COMMIT_COUNT:  # a short-lived process usually has nothing to write
            saved = self.table.last_use_ms
            uses = {k: ms for k, ms in uses.items() if abs(ms - saved(k)) >= USE_RESOLUTION_MS}
        if uses:
            await self.table.record_uses(uses)
            self._on_uses_saved(uses)

    async def close(self) -> None:
        try:
            await self.save_uses()
        except StoreError as error:
            self._log.write("error", "agent_table_failed", reason=str(error), hint=error.hint)
        self.table.file.close()

    def _seeds_digest(self) -> bytes:
        """A digest of the seeds and this node's identity. A change triggers `_rebuild_rows`."""
        seeds = *self._signers.derived.seeds, *self._signers.derived.shared
        return digest("hive/agent-seeds", self._core.own.inception + b"".join(seeds))

    async def _rebuild_rows(self) -> None:
        """Adds a row for each stored agent with a derived key, if the table may be incomplete."""
        stored, marker = self._core.trust.stored, self._seeds_digest()
        if stored is None or self.table.note(_SCANNED) == marker:
            return
        found: list[AgentRecord] = []
        for at, series in enumerate(stored.series_held(lambda key: True), 1):
            found += filter(None, [self._derived_record(series)])
            if len(found) >= 10 * COMMIT_COUNT:
                await self.table.add((each, DERIVED, self._found_origin(each)) for each in found)
                found.clear()
            elif at % COMMIT_COUNT == 0:
                await trio.lowlevel.checkpoint()
        await self.table.add((each, DERIVED, self._found_origin(each)) for each in found)
        await self.table.set_note(_SCANNED, marker)

    def _found_origin(self, record: AgentRecord) -> str:
        is_shared = self._signers.derived.is_shared(record.key, record.name, record.generation)
        return shared_origin(record.name) if is_shared else ""

    def _authority(self) -> bytes:
        """Identifies the keys of the organisation and issuer that sign this node's agents."""
        parent = self._issuer.agent_parent()
        return _authority_of(
            self._core.trust.chain_of(parent[0].id if parent else self._core.own.record)
        )

    @property
    def is_leaving_former_issuer(self) -> bool:
        """True while idle agents may still depend on an organisation or issuer key that rotated."""
        has_rows = bool(self.table.page(AgentFilter(), 1))
        return has_rows and self.table.note(_MOVED) != self._authority()

    async def _leave_former_issuer(self) -> None:
        """After an organisation or issuer key rotates, renews every idle agent, one page per call.

        Otherwise revoking the old key would also revoke the agents that have been idle since.
        """
        authority, note = self._authority(), self.table.note(_MOVED)
        if note == authority:
            return
        after = note[len(authority) :].decode() if note.startswith(authority) else ""
        rows = self.table.page(AgentFilter(after=after), MOVED_PER_PASS)
        for row in rows:
            if self._is_stale(row, authority) and (active := self._active.get(row.inception)):
                await self._renew_active(active)
                if self._is_stale(row, authority) and not self._issuer.agent_parent():
                    return  # the issuer is unreachable: the next pass repeats this page
        is_done = len(rows) < MOVED_PER_PASS
        await self.table.set_note(_MOVED, authority + (b"" if is_done else rows[-1].name.encode()))

    def _is_stale(self, row: AgentRow, authority: bytes) -> bool:
        record = self.record_of(row.inception) if row.custody == DERIVED else None
        if record is None or self._core.is_known_revoked(record):
            return False
        return _authority_of(self._core.trust.chain_of(record)) != authority


def shared_origin(name: str) -> str:
    """The `origin` for a workload agent's rebuilt row, when its rule and subject are unknown."""
    return f"workload agent {name}, found in the store"


def _is_under_former_key(chain: Chain, node: NodeRecord) -> bool:
    return any(
        each.inception == node.inception and each.generation < node.generation
        for each in chain.subjects
    )


def _authority_of(chain: Chain | None) -> bytes:
    subjects = chain.subjects[:2] if chain else ()
    keys = b"".join(each.inception + each.generation.to_bytes(8) for each in subjects)
    return digest("hive/agent-authority", keys)


def require_hours(hours: int) -> None:
    if not 1 <= hours <= 24:
        raise ConfigError(f"{hours} hours", hint="an agent record's lifetime must be 1 to 24 hours")


def next_key_missing(name: str) -> StateError:
    return StateError(
        f"the next key of {name!r} is not on this node",
        hint="rotate it on the node where it was last rotated, or recover that node's keys",
    )
