"""This node's copy of its organisation's workload rules, and the seed of their agents' keys.

Every node derives the same key for the same agent name. A workload is therefore one identity on all
of them: it can forget on one node what it wrote on another, and one revocation ends it everywhere.

The seed in the keyring never changes, because a node refuses rules with another one. After a theft,
the rules gain a secret salt, and new keys come from the seed and that salt. The thief lacks the
salt, and a data backup lacks the seed.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from typing import Final, NamedTuple, Protocol

import trio

from hive.custody.derived import SHARED_SEED, derive
from hive.custody.file import FileKeyring, StoredKey
from hive.errors import (
    ConfigError,
    DamagedMetadata,
    MalformedFrame,
    NotPermitted,
    StateError,
    StoreError,
)
from hive.node import clocks
from hive.node.concurrency.signal import Signal
from hive.node.credentials.stored import RULES_META
from hive.node.credentials.tokens import TokenTable
from hive.node.issuer.service import IssuerService
from hive.node.trust import signing
from hive.node.trust.signers import Signers
from hive.node.workloads.messages import RuleSet
from hive.node.workloads.rules import (
    Rule,
    merged_rules,
    salts_of,
    succeeding,
    with_removals,
    with_salt,
)
from hive.protocol.ports import PutMeta, noted
from hive.store.lmdb.store import LmdbStore
from hive.trust.crypto.keys import SEED_BYTES, SIGNATURE_BYTES, verify
from hive.trust.envelope import Signed
from hive.trust.identity.issuing import identity_of
from hive.trust.records import AgentRecord, IssuerRecord
from hive.trust.revocation import ROTATED
from hive.wire.ids import Inception, RecordId, digest

RETRY_S: Final = 1

Rules = tuple[Rule, ...]


class _Current(NamedTuple):
    removed_count: int
    """That of the token table, which grows with each new digest."""
    rules: Rules
    by_id: dict[str, Rule]
    """The rules that are not removed."""


class RuleStandbys(Protocol):
    @property
    def is_member(self) -> bool: ...

    async def settled(self) -> None: ...


class RuleStore:
    """Stores the rules. Only a node with the issuer's key changes them; the others adopt them."""

    def __init__(
        self,
        store: LmdbStore,
        keyring: FileKeyring,
        signers: Signers,
        issuer: IssuerService,
        tokens: TokenTable,
        standbys: RuleStandbys,
        on_change: Callable[[], None],
    ) -> None:
        self._tokens = tokens
        self._cached: _Current | None = None
        self._store, self._keyring, self._signers, self._issuer = store, keyring, signers, issuer
        self._changing = trio.Lock()
        self._is_unsaved = False
        """Whether `signed` has a removal that is not in the store yet."""
        self._unsaved_changed = Signal()
        self._on_change = on_change
        self._standbys = standbys
        with suppress(DamagedMetadata):  # the node must start; each use of the rules reports it
            signers.set_workload_salts(salts_of(self.signed.rules if self.signed else ()))

    def has_standbys(self) -> bool:
        return self._standbys.is_member

    async def await_standbys(self) -> None:
        """Lets a node that has just returned learn of the rules that were removed meanwhile."""
        await self._standbys.settled()

    @cached_property
    def signed(self) -> RuleSet | None:
        return noted(self._store, RULES_META, RuleSet.from_body_untrusted)

    @property
    def seed(self) -> bytes:
        """The shared seed of the workload agents' keys; empty if this node has none."""
        return next(iter(self._signers.derived.shared), b"")

    @property
    def all(self) -> Rules:
        """All rules, including removed ones."""
        return self._current().rules

    def _current(self) -> _Current:
        """Applies the removals that this node knows only by their digests, as after a revert."""
        count = self._tokens.removed_count
        if self._cached is None or self._cached.removed_count != count:
            rules = tuple(
                replace(rule, is_removed=True) if self._has_ended(rule) else rule
                for rule in (self.signed.rules if self.signed else ())
            )
            by_id = {rule.id: rule for rule in rules if not rule.is_removed}
            self._cached = _Current(count, rules, by_id)
        return self._cached

    def _ended_digest(self, rule: Rule) -> bytes:
        """Announces a rule's removal to nodes that store no rules. Empty without the seed."""
        if not self.seed:
            return b""
        return digest("hive/rule-ended", self.seed + replace(rule, is_removed=False).id.encode())

    def _has_ended(self, rule: Rule) -> bool:
        ended = self._ended_digest(rule)
        return bool(ended) and self._tokens.is_revoked(ended.hex())

    def ended_digests(self) -> list[bytes]:
        removed = (rule for rule in self.all if rule.is_removed)
        return list(filter(None, map(self._ended_digest, removed)))

    def numbered(self, new: Rule) -> Rule:
        """Gives a new rule a generation that no node has removed."""
        known = list(self.all)
        while self._has_ended(rule := succeeding(known, new)):
            known.append(rule)
        return rule

    def require_undoubted(self) -> None:
        """Raises `ResourceError` on a reverted node that may have lost a removal."""
        self._tokens.require_undoubted("workload rule", 0)

    @property
    def active(self) -> dict[str, Rule]:
        """The rules in force, by id. Empty without the seed, or if their signer was revoked for a
        reason other than rotation."""
        is_usable = self.signed and self.seed and self._ended(self.signed) in (None, ROTATED)
        return self._current().by_id if is_usable else {}

    @property
    def version(self) -> int:
        """The version of the stored rules; 0 if any valid rule set should replace them."""
        return (
            self.signed.version if self.signed and self.seed and not self._ended(self.signed) else 0
        )

    def inceptions_of(self, agent_name: str) -> list[Inception]:
        """The identity that each seed gives a workload's agent, oldest seed first."""
        found = []
        for seed in self._signers.derived.shared:
            key, following = (derive(seed, agent_name, at).public for at in (0, 1))
            found.append(identity_of(AgentRecord, self._issuer.org, key, following.digest))
        return found

    def inception_of(self, agent_name: str) -> Inception:
        """The identity that a new workload's agent gets on every node."""
        return self.inceptions_of(agent_name)[-1]

    def require_issuer(self) -> tuple[Signed[IssuerRecord], StoredKey]:
        if (found := self._issuer.issuer()) is None:
            raise self._issuer.closed or NotPermitted(
                "this node holds no valid issuer key",
                hint="run this on the node that holds your organisation's issuer key",
            )
        return found

    async def change(self, edit: Callable[[Rules], Rules]) -> None:
        """Signs and stores the edited rules; raises `NotPermitted` without the issuer's key."""
        async with self._changing:
            _, key = self.require_issuer()
            rules = edit(self.all)
            seed = self.seed or await self._new_seed(key)
            if self.signed and self.signed.seed_digest != _digest_of(seed):
                hint = "recover it from a key backup, or start another node that has it"
                raise StateError(f"the key {SHARED_SEED} is missing on this node", hint=hint)
            await self._sign(rules, seed, self.signed.version if self.signed else 0)

    async def reseed(self) -> None:
        """Derives the keys of new agents, and of further rotations, from a new seed."""
        await self.change(lambda rules: with_salt(rules, clocks.entropy(SEED_BYTES)))

    async def _new_seed(self, key: StoredKey) -> bytes:
        """Standbys that each add a first rule during a partition must choose the same seed.

        An Ed25519 signature is deterministic, and this one is never published.
        """
        if not self.has_standbys():
            return clocks.entropy(SEED_BYTES)
        subject = digest("hive/workload-seed-input", self._issuer.org)
        return digest("hive/workload-seed-key", await signing.run(key.sign, RuleSet.LABEL, subject))

    async def _sign(self, rules: Rules, seed: bytes, after_version: int) -> None:
        issuer, key = self.require_issuer()
        version = max(signing.record_time_ms(), after_version + 1)
        made = RuleSet(version, _digest_of(seed), rules, issuer.id, bytes(SIGNATURE_BYTES))
        try:
            made.to_body()
        except MalformedFrame as error:
            raise ConfigError(f"the rules are too large: {error}", hint="shorten them") from None
        signature = await signing.run(key.sign, RuleSet.LABEL, made.subject())
        await self._save(replace(made, signature=signature), seed)

    async def sign_again_after_rotation(self) -> None:
        """Re-signs the rules after the issuer key rotates, because nodes refuse the old key."""
        if self.signed and self._ended(self.signed) == ROTATED and self._issuer.is_open:
            await self.change(lambda rules: rules)

    async def adopt(self, untrusted: RuleSet, seed: bytes) -> None:
        """Stores a rule set if it is newer. Raises `NotPermitted` unless our issuer signed it."""
        chain = self._issuer.trust.chain_of(RecordId(untrusted.issuer_record))
        if not (
            chain
            and (chain.kind, chain.org) == (IssuerRecord.LABEL, self._issuer.org)
            and not self._ended(untrusted)
            and verify(chain.key, RuleSet.LABEL, untrusted.subject(), untrusted.signature)
            and _digest_of(seed) == untrusted.seed_digest
        ):
            raise NotPermitted("the workload rules are not signed by this organisation's issuer")
        async with self._changing:
            if self.seed not in (b"", seed):
                raise NotPermitted(
                    f"the issuer has another {SHARED_SEED} than this node",
                    hint="recover the issuer's keys from a backup made after its first rule",
                )
            own = self.signed
            if own and self.has_standbys() and self._ended(own) in (None, ROTATED):
                await self._merge(own, untrusted, seed)
            elif untrusted.version > self.version:
                await self._save(untrusted, seed)

    async def _merge(self, own: RuleSet, other: RuleSet, seed: bytes) -> None:
        """Ordinary nodes take the highest version, so that one must have every issuer's changes."""
        rules = merged_rules(own.rules, other.rules)
        newest = max(other, own, key=lambda signed: (signed.version, signed.signature))
        if newest.rules != rules or self._ended(newest):
            await self._sign(rules, seed, newest.version)
        elif newest != own or not self.seed:
            await self._save(newest, seed)

    def _ended(self, rules: RuleSet) -> str | None:
        """Why the issuer key that signed the rules was revoked, if it was."""
        trust = self._issuer.trust
        chain = trust.chain_of(RecordId(rules.issuer_record))
        ended = trust.locally_ended_by(chain) if chain else None
        return ended.reason if ended else None

    async def _save(self, rules: RuleSet, seed: bytes) -> None:
        """Removals apply and are shared before the write: a node with a full disk serves reads."""
        if not self.seed:
            self._keyring.create(SHARED_SEED, seed, seed)
            self._signers.refresh()
        remaining = with_removals(list(self._current().by_id.values()), rules.rules)
        if any(rule.is_removed for rule in remaining):
            self._is_unsaved = True
            self._unsaved_changed.notify()
            self._use(rules)
        with trio.CancelScope(shield=True):
            await trio.to_thread.run_sync(self._store.apply, [PutMeta(RULES_META, rules.to_body())])
        self._is_unsaved = False
        self._use(rules)

    def _use(self, rules: RuleSet) -> None:
        self.signed = rules
        self._signers.set_workload_salts(salts_of(rules.rules))
        self._cached = None
        self._on_change()

    async def keep_saving(self) -> None:
        """Repeats the failed write of a removal. A health check reports the store's failure."""
        while True:
            await self._unsaved_changed.until(lambda: self._is_unsaved)
            await trio.sleep(RETRY_S)
            async with self._changing:
                if self._is_unsaved and self.signed:
                    with suppress(StoreError):
                        await self._save(self.signed, self.seed)


def _digest_of(seed: bytes) -> bytes:
    return digest("hive/workload-seed", seed)
