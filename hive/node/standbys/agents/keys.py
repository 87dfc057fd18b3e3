"""Shares agents' key files, and the seeds of derived keys. They are stored only in the keyring."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from hive.custody.file import FileKeyring
from hive.custody.keyfile import KeySeries
from hive.custody.signer import key_of
from hive.errors import HiveError, MalformedFrame
from hive.node.home import AGENT_PREFIX
from hive.node.identity.agents import Agents
from hive.node.identity.renewal import RecordRenewal
from hive.node.standbys.agents.identities import record_refused
from hive.node.standbys.channel import Admit
from hive.node.standbys.kind import Kind, Row
from hive.node.trust.signers import Signers
from hive.trust.crypto.keys import SEED_BYTES, PublicKey
from hive.trust.records import AgentRecord
from hive.wire.codec import Array, Fields, decode_untrusted, encode
from hive.wire.ids import Inception, RecordId

_VALUE: Final = Fields((Array(KeySeries.SHAPE, 1), Array(PublicKey.SHAPE, 2)))
"""The current and next key in the keyring, or else their public keys in ssh-agent."""


class SharedSeeds(Kind):
    """A row's key is a seed. A node derives new keys only from its own, so none can be planted."""

    name = "agent-seeds"

    def __init__(self, agents: Agents, signers: Signers) -> None:
        self._agents = agents
        self._signers = signers

    def _seeds(self) -> tuple[bytes, ...]:
        return *self._signers.derived.seeds, *self._signers.derived.of_standbys

    async def revision(self) -> object:
        return self._seeds()

    def rows(self) -> list[Row]:
        return [Row(seed, b"") for seed in self._seeds()]

    def read(self, key: bytes) -> Row | None:
        return Row(key, b"") if key in self._seeds() else None

    async def merge(self, rows: Sequence[Row]) -> None:
        if any(len(row.key) != SEED_BYTES for row in rows):
            raise MalformedFrame("a seed has the wrong length")
        if new := [row.key for row in rows if row.key not in self._seeds()]:
            await self._agents.add_standby_seeds(new)


class SharedKeyFiles(Kind):
    """A row is an agent's inception, with its current and next key, or their place in a device.

    The keys that the agent's newest record names win.
    """

    name = "agent-keys"

    def __init__(
        self,
        agents: Agents,
        renewal: RecordRenewal,
        signers: Signers,
        keyring: FileKeyring,
        admit: Admit,
    ) -> None:
        self._agents = agents
        self._renewal = renewal
        self._signers = signers
        self._keyring = keyring
        self._admit = admit

    def _names(self) -> dict[bytes, str]:
        agents = self._renewal.agents().items()
        return {signed.record.inception: AGENT_PREFIX + name for name, signed in agents}

    async def revision(self) -> object:
        await self._agents.move_under_issuer()
        return self._signers.publics(AGENT_PREFIX), self._names()

    def rows(self) -> list[Row]:
        return [Row(agent, self._value(name)) for agent, name in self._names().items()]

    def read(self, key: bytes) -> Row | None:
        name = self._names().get(key) if self._agents.has_key_file(Inception(key)) else None
        return Row(key, self._value(name)) if name else None

    def _value(self, name: str) -> bytes:
        if name in self._signers.outside.names():
            entry = self._signers.outside.entry(name)
            return encode(((), (entry.public.to_plain(), entry.following.to_plain())))
        series = self._keyring.series(name)
        return encode(((KeySeries.of("", series.algorithm, series.keys[:2]).to_plain(),), ()))

    def records(self, key: bytes) -> list[RecordId]:
        signed = self._agents.newest_record(Inception(key))
        return [signed.id] if signed else []

    async def merge(self, rows: Sequence[Row]) -> None:
        errors: list[HiveError] = []
        async with self._agents.creating:
            for row in rows:
                try:
                    await self._merge(Inception(row.key), row.value)
                except HiveError as error:  # such as a full keyring; rotations must still arrive
                    errors.append(error)
        if errors:
            raise errors[0]

    async def _merge(self, agent: Inception, value: bytes) -> None:
        if (signed := self._agents.newest_record(agent)) is None:
            raise record_refused(agent)
        name = self._names().get(agent)
        series, publics = _decode(value)
        if not _are_keys_of(signed.record, publics):
            return
        row = self._agents.table.of(agent)  # its derived key has moved to a file or a device
        if name is None or not _are_keys_of(signed.record, _decode(self._value(name))[1]):
            local_name = row.name if row else self._agents.local_name(signed.record)
            self._store(name or AGENT_PREFIX + local_name, series, publics)
        self._agents.deactivate(agent)
        await self._admit([signed.to_bytes()])  # the peer notices that it now has the key
        if row:
            await self._agents.table.remove(row.name)

    def _store(self, name: str, series: KeySeries | None, publics: Sequence[PublicKey]) -> None:
        if series is None:
            self._signers.outside.supplant(name, publics[0], publics[1])
        elif name in self._keyring.names():
            self._keyring.supplant(name, series.keys[0], series.keys[1])
        else:
            self._keyring.create(name, series.keys[0], series.keys[1], series.algorithm)
        self._signers.refresh()


def has_secrets(row: Row) -> bool:
    """False for keys in a device or in ssh-agent."""
    series, _ = _decode(row.value)
    return series is not None and all(isinstance(key, bytes) for key in series.keys)


def has_secrets_of(row: Row, record: AgentRecord) -> bool:
    return has_secrets(row) and _are_keys_of(record, _decode(row.value)[1])


def _decode(untrusted: bytes) -> tuple[KeySeries | None, list[PublicKey]]:
    in_keyring, outside = decode_untrusted(untrusted, _VALUE, bytes_max=16_384)
    if not in_keyring:
        return None, [PublicKey.from_plain(key) for key in outside]
    series = KeySeries.from_plain(in_keyring[0])
    keys = (key_of(series.algorithm, key) if isinstance(key, bytes) else key for key in series.keys)
    return series, [key.public for key in keys]


def _are_keys_of(record: AgentRecord, keys: Sequence[PublicKey]) -> bool:
    return [key.digest for key in keys] == [record.key.digest, record.next_key_digest]
