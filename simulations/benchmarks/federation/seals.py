"""Seals of many logs: the rotation of a real node, and the pauses that a receiver has.

For the rotation, two node processes of two organisations hold logs that were written through the
API. The receiver is one peer on an LMDB store, filled by checked writes. It is sent the revocations
of the logs' node, issuer and organisation, each of which omits another hundredth of the logs.

A pause is the most CPU time that one event took. For a short run, use `log_count=4200` and
`held_count=10000`.
"""

from __future__ import annotations

import tempfile
from dataclasses import asdict, dataclass
from pathlib import Path
from time import sleep, thread_time
from typing import Final

from hive.batches import batched
from hive.client.client import Client, connect
from hive.errors import NotFound, StateError
from hive.node import clocks
from hive.node.home import Home
from hive.protocol import events as ev
from hive.protocol.machine import Ticked
from hive.protocol.messages import Records
from hive.protocol.seals.head_pages import BATCH_PAGE_COUNT, HeadPageBatch
from hive.store.lmdb.store import LmdbStore
from hive.trust.envelope import sign_record
from hive.trust.records import SealEntry
from hive.trust.revocation import COMPROMISED, make_revocation
from hive.trust.seals.paged_seals import paged
from hive.wire.ids import DeltaId, Inception, PeerId, RecordId

from ..fixtures.federation import BenchFederation, DeltaWriter, found, key
from ..fixtures.homes import found_homes, running
from ..fixtures.program import cpu_s
from ..fixtures.stored_peer import StoredPeer, frames, now

PAUSE_GOAL_MS: Final = 250
AGENT_COUNT: Final = 100
WAIT_S: Final = 600
_SENDER: Final = PeerId(b"s" * 20)


@dataclass(frozen=True, slots=True)
class Rotation:
    """The rotation of a node's key. `lost_count` counts the memories that either node lacks."""

    log_count: int
    wall_s: float
    cpu_s: float
    receiver_cpu_s: float
    lost_count: int


@dataclass(frozen=True, slots=True)
class Reception:
    """One revocation at the receiver. The pause is the most CPU time that one event took."""

    sealed_count: int
    held_count: int
    pause_ms: float
    cpu_s: float


@dataclass(frozen=True, slots=True)
class SealsReport:
    """The result of `hive bench seals`."""

    rotation: Rotation
    receptions: dict[str, Reception]

    @property
    def goal_met(self) -> bool:
        return not self.rotation.lost_count and all(
            each.held_count == each.sealed_count and each.pause_ms <= PAUSE_GOAL_MS
            for each in self.receptions.values()
        )

    def as_dict(self) -> dict[str, object]:
        """Plain values for `--json`."""
        return {**asdict(self), "goal_met": self.goal_met}

    def text(self) -> str:
        """The figures beside their goals."""
        done = self.rotation
        lines = [
            f"rotation of {done.log_count:,} logs: {done.wall_s:.1f} s, {done.cpu_s:.1f} s CPU, "
            f"receiver {done.receiver_cpu_s:.1f} s CPU, {done.lost_count} memories lost"
        ]
        lines += [
            f"{kind:7}{each.sealed_count:,} logs sealed, {each.held_count:,} held, {each.cpu_s:.1f}"
            f" s CPU, longest pause {each.pause_ms:.0f} ms (goal {PAUSE_GOAL_MS})"
            for kind, each in self.receptions.items()
        ]
        return "\n".join(lines)


def measure(log_count: int = 10_000, held_count: int = 100_000) -> SealsReport:
    """Rotates a node that wrote `log_count` logs, then revokes `held_count` logs at a receiver."""
    with tempfile.TemporaryDirectory(prefix="hive-bench-") as folder:
        return SealsReport(_rotate(Path(folder), log_count), _receive(Path(folder), held_count))


def _rotate(folder: Path, log_count: int) -> Rotation:
    acme, bell = (home.path for home in found_homes(folder, ("acme", "bell")))
    with running(acme) as pid, running(bell) as other, connect(acme) as one, connect(bell) as two:
        _await_memory(two, one.remember("ready", namespace="commons/ready")["id"])
        ids = [one.remember("kept", namespace=f"commons/{n}")["id"] for n in range(log_count)]
        _await_memory(two, ids[-1])
        began = _clock_s(), cpu_s(pid), cpu_s(other)
        done = one.call("rotate", name="node")
        if not done["is_old_key_ended"] or done["warnings"]:
            raise StateError(f"the rotation did not finish cleanly: {done}")
        wall_s = _clock_s() - began[0]
        _await_memory(two, one.remember("rotated", namespace="commons/ready")["id"])
        used = round(wall_s, 1), round(cpu_s(pid) - began[1], 1), round(cpu_s(other) - began[2], 1)
    lost: set[str] = set()
    for home in (acme, bell):
        with LmdbStore(Home(home).store) as store:
            lost |= {id for id in ids if not store.has(DeltaId(bytes.fromhex(id)))}
    return Rotation(log_count, *used, len(lost))


def _await_memory(client: Client, id: str) -> None:
    ends_at = _clock_s() + WAIT_S
    while True:
        try:
            client.call("get", id=id)
        except NotFound:
            if _clock_s() > ends_at:
                raise
            sleep(0.2)
        else:
            return


def _receive(folder: Path, log_count: int) -> dict[str, Reception]:
    realm = found()
    writer, _ = realm.node("writer"), realm.node("receiver")
    for number in range(AGENT_COUNT):
        realm.agent(f"agent-{number}")
    issuer, results = realm.issuer.record, {}
    with StoredPeer(realm, "receiver", folder) as peer:
        peer.meet(_SENDER)
        seal = _fill(realm, peer, log_count)
        subjects = {"node": writer.record.inception, "issuer": issuer.inception, "org": issuer.org}
        for kind, subject in subjects.items():
            seal = seal[log_count // 100 :]
            messages = _revocation(realm, Inception(subject), seal)
            used_s = [_timed(peer, ev.FrameReceived(_SENDER, each)) for each in messages]
            while peer.peer.record_sync.truncation.is_scanning or peer.peer.core.pending.cuts:
                sleep(0.002)
                used_s.append(_timed(peer, Ticked()))
            held = len(peer.store.heads_from(b"", log_count))
            pause_ms, total_s = round(1_000 * max(used_s), 1), round(sum(used_s), 1)
            results[kind] = Reception(len(seal), held, pause_ms, total_s)
    return results


def _fill(realm: BenchFederation, peer: StoredPeer, log_count: int) -> list[SealEntry]:
    """Sends the peer logs of one memory each, and returns their heads."""
    seal = []
    for first in range(0, log_count, AGENT_COUNT):
        agents = [f"agent-{number}" for number in range(min(AGENT_COUNT, log_count - first))]
        writers = (DeltaWriter(realm, agent, "writer", f"bench/{first}") for agent in agents)
        deltas = [delta for each in writers for delta in each.write(1, 1)]
        seal += [SealEntry(delta.header.chain, 1, delta.id) for delta in deltas]
        for frame in frames([delta.to_bytes() for delta in deltas]):
            peer.frame(_SENDER, frame)
        peer.settle()
        peer.sent.clear()
    return seal


def _revocation(realm: BenchFederation, subject: Inception, seal: list[SealEntry]) -> list[bytes]:
    """The frames that bring a revocation and its pages."""
    issuer = realm.issuer.record
    draft = make_revocation(
        federation=realm.federation,
        org=Inception(issuer.org),
        signer_record=RecordId(issuer.org_record),
        subject=subject,
        generation=0,
        reason=COMPROMISED,
        at_ms=now().wall_us // 1_000,
        seal=seal,
    )
    record, pages = paged(draft)
    return [
        Records((sign_record(record, key("org")).to_bytes(),)).to_body(),
        *(HeadPageBatch(batch).to_body() for batch in batched(pages, BATCH_PAGE_COUNT)),
    ]


def _timed(peer: StoredPeer, event: ev.Event) -> float:
    """The CPU time of an event, with the events that follow from it, in the peer's thread."""
    began = thread_time()
    peer.post(event)
    peer.settle()
    return thread_time() - began


def _clock_s() -> float:
    return clocks.read().monotonic_us / 1e6
