"""Turns a JWT into an agent, and keeps this node's rules and issuer keys current.

PyJWT and the HTTP client are imported with the first rule, so that nodes without rules never load
them.
"""

from __future__ import annotations

import hashlib
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

import trio

from hive.custody.file import FileKeyring
from hive.errors import HiveError, TransportError
from hive.node.credentials.tokens import TokenTable
from hive.node.facades.records import Records
from hive.node.identity.agents import Agents
from hive.node.issuer.service import IssuerService
from hive.node.relay.dialling import Exchange
from hive.node.reporting.logs import Log
from hive.node.trust import signing
from hive.node.trust.signers import Signers
from hive.node.workloads.enrolment import WorkloadEnrolment
from hive.node.workloads.exchange import DEADLINE_S, WorkloadExchange
from hive.node.workloads.rule_store import RuleStandbys, RuleStore
from hive.node.workloads.rules import Rule
from hive.protocol.core import OwnNode
from hive.protocol.limits.bounded import BoundedMap
from hive.store.lmdb.store import LmdbStore
from hive.wire.ids import Inception

if TYPE_CHECKING:
    from hive.node.workloads.key_sets import KeySet

SYNC_INTERVAL_S: Final = 60
SYNC_PAUSE_MS: Final = 5_000
"""The shortest interval between the rule syncs that are triggered by tokens matching no rule."""
CACHED_COUNT_MAX: Final = 16_384
CACHED_MS_MAX: Final = 60_000
"""A token is verified again after this long, so that it stops working once its key is withdrawn."""


class Workload(NamedTuple):
    """A signed-in workload; `rule` is the id of the rule that accepted it."""

    agent: Inception
    rule: str
    expires_at_ms: int


class Workloads:
    """The workload identity of one node."""

    def __init__(
        self,
        *,
        home: Path,
        store: LmdbStore,
        keyring: FileKeyring,
        signers: Signers,
        own: OwnNode,
        issuer: IssuerService,
        records: Records,
        agents: Agents,
        tokens: TokenTable,
        admit: Callable[[Sequence[bytes]], Awaitable[object]],
        org_addresses: Callable[[], Sequence[str]],
        spawn: Callable[..., None],
        log: Log,
        send: Exchange,
        standbys: RuleStandbys,
        on_rules_changed: Callable[[], None],
    ) -> None:
        self._home, self._store, self._spawn, self._log = home, store, spawn, log
        self.rules = RuleStore(store, keyring, signers, issuer, tokens, standbys, on_rules_changed)
        self.enrolment: WorkloadEnrolment = WorkloadEnrolment(
            self.rules, agents, issuer, admit, lambda *asked: self.exchange.ask_issuer(*asked), log
        )
        self.exchange: WorkloadExchange = WorkloadExchange(
            self.rules,
            own,
            signers,
            issuer,
            records,
            org_addresses,
            self.enrolment.record_of,
            send,
        )
        self._key_sets: dict[str, KeySet] = {}
        self._verified: BoundedMap[bytes, tuple[int, Workload]] = BoundedMap(CACHED_COUNT_MAX)
        self._synced_at_ms = 0
        self._syncing: trio.Event | None = None
        self.sync_failure = ""
        """Why the last request for rules reached no issuer."""

    async def authenticate(self, untrusted: str) -> Workload:
        """The workload of a JWT. Raises `Unauthenticated`, `NotPermitted` or `ResourceError`."""
        await self.rules.await_standbys()
        key, now_ms = (
            hashlib.sha256(untrusted.encode(errors="replace")).digest(),
            signing.record_time_ms(),
        )
        at_ms, found = self._verified.get(key) or (0, None)
        is_recent = 0 <= now_ms - at_ms < CACHED_MS_MAX
        is_current = found and now_ms < found.expires_at_ms and found.rule in self.rules.active
        if not (found and is_recent and is_current) or self.enrolment.is_outdated(found.agent):
            found = await self._verify(untrusted)
            self._verified.put(key, (now_ms, found))
        self.enrolment.require_unrevoked(found.agent)
        return found

    async def _verify(self, untrusted: str) -> Workload:
        from hive.node.workloads.verification import NoRule, Verified, subject_of, verify

        async def attempt() -> Verified:
            rules = list(self.rules.active.values())
            return await verify(untrusted, rules, self.key_set, signing.record_time_ms())

        try:
            rule, subject, expires_at_ms, claims = await attempt()
        except NoRule:
            await self.sync_if_due()
            rule, subject, expires_at_ms, claims = await attempt()
        for each in self.rules.all:  # another rule may know this account by another claim
            name = each.agent_name(subject_of(each, claims))
            if name and each.trusts(claims.get("iss"), claims["sub"]):
                self.enrolment.require_unrevoked(*self.rules.inceptions_of(name))
        return Workload(await self.enrolment.agent_of(rule, subject), rule.id, expires_at_ms)

    def key_set(self, rule: Rule) -> KeySet:
        from hive.node.workloads.key_sets import KeySet

        if (id := rule.id) not in self._key_sets:
            self._key_sets[id] = KeySet(rule, self._home, self._store, self._log, self._spawn)
        return self._key_sets[id]

    def forget_keys(self, rule: Rule) -> None:
        self._key_sets.pop(rule.id, None)

    @property
    def oidc_issuers(self) -> list[str]:
        """Where an OAuth client can sign in. Clients use the first URL."""
        return list(dict.fromkeys(each.issuer for each in self._sign_in_rules()))

    @property
    def oauth_scopes(self) -> list[str]:
        """The scopes to ask the first of `oidc_issuers` for."""
        rules = self._sign_in_rules()
        scopes = (x for rule in rules if rule.issuer == rules[0].issuer for x in rule.scopes)
        return list(dict.fromkeys(scopes))

    def _sign_in_rules(self) -> list[Rule]:
        """The rules with scopes, or else all OIDC rules, those with a login page first."""
        rules = [each for each in self.rules.active.values() if each.issuer.startswith("http")]
        marked = [each for each in rules if each.scopes]
        return marked or sorted(rules, key=lambda each: not self.key_set(each).has_login)

    async def sync_if_due(self) -> None:
        """Like `sync`, but rate-limited, because unauthenticated callers trigger it."""
        is_due = abs(signing.record_time_ms() - self._synced_at_ms) >= SYNC_PAUSE_MS
        if is_due or self._syncing is not None:
            await self.sync()

    async def sync(self) -> None:
        """Asks the organisation's other nodes for newer rules, and waits a few seconds for them."""
        if self._syncing is None:
            self._syncing = trio.Event()
            self._spawn(self._sync, self._syncing)
        with trio.move_on_after(DEADLINE_S):
            await self._syncing.wait()

    async def _sync(self, done: trio.Event) -> None:
        try:
            await self.rules.sign_again_after_rotation()
            await self.exchange.sync()
            self.sync_failure = ""
        except (HiveError, OSError) as error:
            self.sync_failure = str(error)
            level = "debug" if isinstance(error, TransportError) else "error"
            self._log.write(level, "workload_rules_not_synced", reason=str(error))
        finally:
            self._syncing, self._synced_at_ms = None, signing.record_time_ms()
            done.set()

    async def run(self, serves_http: bool) -> None:
        """Keeps rules and keys current in the background, to be ready for a failover.

        A node that serves no HTTP sees no JWT, so it does not ask for the rules and their seed.
        """
        self._spawn(self.rules.keep_saving)
        pause_s = 1
        while True:
            try:
                if serves_http or self.rules.signed:
                    await self.sync()
                active = self.rules.active
                self._key_sets = {id: x for id, x in self._key_sets.items() if id in active}
                for rule in active.values() if serves_http else ():
                    self.key_set(rule).refresh_if_due()
            except HiveError as error:
                self._log.write(
                    "error", "workload_rules_failed", reason=str(error), hint=error.hint
                )
            # A node that has just started may not know the issuer's address yet.
            pause_s = min(2 * pause_s, SYNC_INTERVAL_S) if self.sync_failure else SYNC_INTERVAL_S
            await trio.sleep(pause_s)
