"""Fuzzes a live node, which must keep answering, raise no error and stay within its memory bound.

The victim is a separate process on real sockets. The attacker is an enrolled node of another
organisation, so its messages pass datagram decryption and the TLS handshake, and reach the state
machines.

The attacker first records real traffic between the two. It then flips, truncates, repeats and
splices bytes on the wire, and changes values inside messages that it encodes and encrypts again.
Some datagrams come from unknown sockets, and some are random bytes. Every second message is well
formed but has random content, and every message type occurs.

The victim's bans and rate limits are switched off, because it would otherwise refuse most messages
unread. Its other bounds are the product's. It is asked for its status throughout, which also keeps
the attacker from only filling buffers. What the kernel or the victim's inbox drops does not count
as sent.
"""

from __future__ import annotations

import io
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, Final

import trio

from hive.api.service import Api
from hive.client.client import Client, connect
from hive.errors import HiveError, StateError
from hive.node import clocks, config
from hive.node.home import Home
from hive.node.node import Node, running
from hive.node.reporting.logs import Log
from hive.protocol import events as ev
from hive.transport.datagrams.events import Outgoing, Transmit
from hive.transport.datagrams.packets import PAYLOAD_BYTES_MAX
from hive.wire.ids import PeerId
from hive.wire.randomness import Stream
from hive.wire.schema import label_of_untrusted

from ..fixtures.homes import found_homes
from ..fixtures.mutation import Mutator
from ..fixtures.random_messages import RandomMessages

DATAGRAM_GOAL: Final = 1_000_000
FRAME_GOAL: Final = 100_000
GROWTH_BYTES_MAX: Final = 64 << 20
ASK_EVERY: Final = 192
"""Datagrams between two status requests to the victim. They fit in its socket's buffer."""
RECORD_S: Final = 6.0
SEEDS_MAX: Final = 512
FRAME_BYTES_MAX: Final = 64 * 1024
REGION: Final = "eu-west"
BOUND: Final = f"commons/bound={REGION}"
"""Both nodes get this setting, so that they also run a DHT that is restricted to regions."""
READY_S: Final = 30.0
_VICTIM: Final = """
import sys, pathlib, trio
from hive.api.tasks import start_tasks
from hive.server import control
from hive.node.home import Home
from hive.node.node import up
from hive.protocol.limits.rate_limits import BudgetConfig, Budgets
home = Home(pathlib.Path(sys.argv[1]))
def ready(node):
    rates = {"requests_per_second": 10**6, "verifications_per_second": 10**8}
    core, config = node.peer.core, BudgetConfig(health_permille_min=1_000, **rates)
    core.budgets = node.peer.view.budgets = Budgets(config, core.own.peer, core.budgets.home_of)
    start_tasks(node)
    print("ready", flush=True)
async def main():
    await up(home, home.settings(), None, control=control.serve, ready=ready)
trio.run(main)
"""


@dataclass(frozen=True, slots=True)
class FuzzReport:
    """What was sent, and the victim's state before and after."""

    seed: int
    datagrams_sent: int
    datagrams_unread: int
    frames_sent: int
    seconds: float
    resident_before_bytes: int
    resident_most_bytes: int
    escapes: int
    """The number of tracebacks and errors in the victim's output."""
    answers: bool
    """Whether it could still write a memory and recall it afterwards."""
    recorded: list[str]
    """Labels of the real frames that were damaged."""
    drops: dict[str, int] = field(default_factory=dict)
    refused: dict[str, int] = field(default_factory=dict)

    @property
    def goal_met(self) -> bool:
        """Whether no error escaped, memory stayed bounded and the node answers, at any size of
        run."""
        grown = self.resident_most_bytes - self.resident_before_bytes
        return not self.escapes and self.answers and grown <= GROWTH_BYTES_MAX

    def as_dict(self) -> dict[str, object]:
        """The figures and their goals, for `--json`."""
        return {
            **asdict(self),
            "datagrams_goal": DATAGRAM_GOAL,
            "frames_goal": FRAME_GOAL,
            "growth_bytes_max": GROWTH_BYTES_MAX,
            "goal_met": self.goal_met,
        }

    def text(self) -> str:
        """The figures as text."""
        mib = 1 << 20
        return "\n".join(
            (
                f"fuzzed a live node, seed {self.seed}, {self.seconds:.0f} s",
                f"datagrams  {self.datagrams_sent:>10,}   goal {DATAGRAM_GOAL:,} (plus "
                f"{self.datagrams_unread:,} dropped unread)",
                f"frames     {self.frames_sent:>10,}   goal {FRAME_GOAL:,}",
                f"resident   {self.resident_before_bytes / mib:.1f} MiB before, peak "
                f"{self.resident_most_bytes / mib:.1f}   goal: at most {GROWTH_BYTES_MAX // mib} "
                "MiB more",
                f"uncaught   {self.escapes:>10}   goal 0",
                f"answers    {self.answers!s:>10}",
                f"dropped    {self.drops}",
                f"refused    {self.refused}",
            )
        )


def measure(
    datagrams_count: int = DATAGRAM_GOAL, frames_count: int = FRAME_GOAL, seed: int = 1
) -> FuzzReport:
    """Sends all datagrams and frames, which takes a few minutes by default."""
    with tempfile.TemporaryDirectory(prefix="hive-fuzz-") as folder:
        victim, attacker = found_homes(Path(folder), ("acme", "bell"), REGION)
        for home in (victim, attacker):
            config.write(home.config_file, home.settings(residency=(BOUND,)))
        errors = Path(folder) / "victim.log"
        with errors.open("wb") as log:
            process = subprocess.Popen(
                [sys.executable, "-c", _VICTIM, str(victim.path)],
                stdout=subprocess.PIPE,
                stderr=log,
            )
        try:
            assert process.stdout is not None
            if not process.stdout.readline():
                raise StateError(f"the node did not start: {errors.read_text(encoding='utf-8')}")
            with connect(victim.path) as client:
                plan = _Plan(datagrams_count, frames_count, seed)
                return trio.run(_attack, attacker, _Victim(victim, process, client, errors), plan)
        finally:
            process.terminate()
            process.wait(READY_S)
            if process.stdout is not None:
                process.stdout.close()


@dataclass(frozen=True, slots=True)
class _Plan:
    datagrams_count: int
    frames_count: int
    seed: int


@dataclass(slots=True)
class _Victim:
    home: Home
    process: subprocess.Popen[bytes]
    client: Client
    errors: Path
    most_bytes: int = 0

    @property
    def address(self) -> tuple[str, int]:
        settings = self.home.settings()
        return settings.listen, settings.udp_port

    async def ask(self) -> dict[str, Any]:
        """The victim's counters. Waiting for them also keeps its inbox from overflowing."""
        with trio.fail_after(READY_S):
            while True:
                found: dict[str, Any] = await trio.to_thread.run_sync(self.client.call, "metrics")
                self.most_bytes = max(self.most_bytes, self.resident_bytes)
                if found["inbox"]["events"] <= ASK_EVERY:
                    return found

    @property
    def resident_bytes(self) -> int:
        status = Path(f"/proc/{self.process.pid}/status").read_text(encoding="ascii")
        line = next(line for line in status.splitlines() if line.startswith("VmRSS"))
        return int(line.split()[1]) * 1_024

    @property
    def lost_count(self) -> int:
        """Datagrams that the kernel dropped at its socket."""
        port = f":{self.address[1]:04X}"
        for line in Path("/proc/net/udp").read_text(encoding="ascii").splitlines()[1:]:
            fields = line.split()
            if fields[1].endswith(port):
                return int(fields[-1])
        return 0

    @property
    def escapes(self) -> int:
        text = self.errors.read_text(encoding="utf-8", errors="replace")
        return text.count("Traceback") + text.count('"level": "error"')

    def write(self, text: str) -> None:
        """Writes a memory on the victim."""
        self.client.remember(text, namespace="commons/notes")

    @property
    def is_fresh(self) -> bool:
        """Whether it has the freshness statements that it needs to write."""
        return bool(self.client.status()["freshness"]["is_fresh"])

    async def answers(self) -> bool:
        """Whether it can write a memory and recall it."""

        def write_and_read() -> bool:
            self.write("the fuzzed otter floats")
            return bool(self.client.recall("fuzzed otter")["hits"])

        try:
            return self.process.poll() is None and await trio.to_thread.run_sync(write_and_read)
        except HiveError:
            return False


@dataclass(slots=True)
class _Tape:
    """A recording of the valid traffic between attacker and victim, which is then corrupted."""

    messages: list[tuple[int, bytes]] = field(default_factory=list)
    datagrams: list[bytes] = field(default_factory=list)
    frames: list[bytes] = field(default_factory=list)
    is_recording: bool = True

    def on(self, node: Node, nonsense: RandomMessages) -> None:
        """Records what the node sends, and seeds the random messages with what it receives."""
        datagrams, links = node.driver.datagrams, node.driver.links
        assert datagrams is not None
        assert links is not None
        perform, send, handle = datagrams.perform, links.send, datagrams.machine.handle

        put = node.driver.inbox.put

        def heard(event: ev.Event) -> None:
            if isinstance(event, ev.DatagramOpened | ev.FrameReceived):
                nonsense.overhear(event.untrusted_payload)
            put(event)

        def performed(effect: ev.Effect) -> bool:
            if isinstance(effect, ev.SendDatagram):
                self._keep(self.messages, (effect.kind, effect.payload))
            return perform(effect)

        def sent(receiver: PeerId, payload: bytes, *rest: Any) -> None:
            if len(payload) <= FRAME_BYTES_MAX:
                self._keep(self.frames, payload)
            send(receiver, payload, *rest)

        def handled(*arguments: Any) -> Any:
            effects = handle(*arguments)
            for effect in effects:
                if isinstance(effect, Transmit):
                    self._keep(self.datagrams, effect.datagram)
            return effects

        for owner, name, tap in (
            (datagrams, "perform", performed),
            (links, "send", sent),
            (node.driver.inbox, "put", heard),
            (datagrams.machine, "handle", handled),
        ):
            setattr(owner, name, tap)

    def _keep(self, tape: list[Any], item: Any) -> None:
        if self.is_recording and len(tape) < SEEDS_MAX:
            tape.append(item)


@dataclass(frozen=True, slots=True)
class _Arsenal:
    """Generates the invalid messages."""

    tape: _Tape
    damage: Mutator
    nonsense: RandomMessages

    def datagram(self) -> tuple[int, bytes]:
        """The kind and payload of a datagram, which is then encrypted correctly."""
        damage, recorded = self.damage, self.tape.messages
        if damage.below(2):
            return self.nonsense.datagram()
        (kind, good), (_, other) = damage.pick(recorded), damage.pick(recorded)
        return kind if damage.below(16) else damage.below(256), self._damaged(good, other)

    def frame(self) -> bytes:
        """A frame that is never empty, because an empty frame closes an idle stream."""
        if self.damage.below(2):
            return self.nonsense.frame()
        good, other = self.damage.pick(self.tape.frames), self.damage.pick(self.tape.frames)
        return self._damaged(good, other) or b"-"

    def _damaged(self, good: bytes, other: bytes) -> bytes:
        self.nonsense.overhear(good)
        return (self.damage.inside if self.damage.below(3) else self.damage.raw)(good, other)


async def _attack(attacker: Home, victim: _Victim, plan: _Plan) -> FuzzReport:
    log = Log(io.StringIO(), "error")
    async with running(attacker, attacker.settings(), None, is_online=True, log=log) as node:
        damage = Mutator(Stream(plan.seed.to_bytes(32, "big"), "fuzz", b""))
        _, tag = node.peer.directories.by_tag
        tape, nonsense = _Tape(), RandomMessages(damage, tag)
        arsenal = _Arsenal(tape, damage, nonsense)
        tape.on(node, nonsense)
        await _converse(node, victim, tape)
        before, lost = victim.resident_bytes, victim.lost_count
        began = clocks.read().monotonic_us
        datagrams = await _throw_datagrams(node, victim, arsenal, plan.datagrams_count)
        frames = await _throw_frames(node, victim, arsenal, plan.frames_count)
        counters = await victim.ask()
        refused = {code: n for code, n in counters["refused_by_reason"].items() if n}
        lost = victim.lost_count - lost + counters["inbox"]["drops"]
        return FuzzReport(
            seed=plan.seed,
            datagrams_sent=datagrams - lost,
            datagrams_unread=lost,
            frames_sent=frames,
            seconds=(clocks.read().monotonic_us - began) / 1e6,
            resident_before_bytes=before,
            resident_most_bytes=victim.most_bytes,
            answers=await victim.answers(),
            escapes=victim.escapes,
            recorded=sorted(set(map(label_of_untrusted, tape.frames))),
            drops=dict(counters["datagram_drops"]),
            refused=refused,
        )


async def _converse(node: Node, victim: _Victim, tape: _Tape) -> None:
    """Real traffic of every kind, to be damaged afterwards."""
    with trio.fail_after(READY_S):
        await _until(lambda: node.driver.links is not None and bool(node.driver.links.peers))
        while not await trio.to_thread.run_sync(lambda: victim.is_fresh):
            pass
    for number in range(8):
        await trio.to_thread.run_sync(victim.write, f"memory {number} of the fuzzed otter")
    api, where = Api(node), "commons/notes"
    for number in range(4):
        alone = await api.remember(f"memory {number} of the attacker", namespace=where)
        await api.remember_many([{"text": "one of a run"}] * 3, namespace=where)
        await api.forget([alone["id"]])
    with trio.move_on_after(RECORD_S):
        await trio.sleep_forever()
    tape.is_recording = False
    assert tape.messages
    assert tape.datagrams
    assert tape.frames


async def _until(check: Callable[[], bool]) -> None:
    while not check():
        with trio.move_on_after(0.001):
            await trio.sleep_forever()


async def _throw_datagrams(node: Node, victim: _Victim, arsenal: _Arsenal, count: int) -> int:
    target, peer = victim.address, _victim_id(node)
    datagrams = node.driver.datagrams
    assert datagrams is not None
    damage, wire = arsenal.damage, arsenal.tape.datagrams
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as stranger:
        for number in range(count):
            match damage.below(8):
                case 0:
                    stranger.sendto(damage.noise(300), target)
                case 1:
                    stranger.sendto(_bounded(damage.raw(damage.pick(wire), wire[-1])), target)
                case 2 | 3:
                    bad = _bounded(damage.raw(damage.pick(wire), damage.pick(wire)))
                    datagrams.transmit(target, bad)
                case _:
                    kind, payload = arsenal.datagram()
                    datagrams.feed(Outgoing(peer, kind, payload[:PAYLOAD_BYTES_MAX]))
            if number % ASK_EVERY == 0:
                await victim.ask()
    await victim.ask()
    return count


def _bounded(datagram: bytes) -> bytes:
    return datagram[:1_400]


async def _throw_frames(node: Node, victim: _Victim, arsenal: _Arsenal, count: int) -> int:
    peer, links = _victim_id(node), node.driver.links
    assert links is not None
    sent = 0
    while sent < count:
        with trio.fail_after(READY_S):
            await _until(lambda: peer in links.peers and not links.waiting_bytes(peer))
        for _ in range(min(ASK_EVERY, count - sent)):
            links.send(peer, arsenal.frame())
            sent += 1
        await victim.ask()
    return sent


def _victim_id(node: Node) -> PeerId:
    known = [peer for peer, each in node.peer.handshakes.known.items() if each.is_reached]
    return known[0]
