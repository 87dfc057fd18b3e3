"""Demo step: a node is killed while writing. The others continue, and it catches up on restart."""

from __future__ import annotations

import threading
import time
from typing import Final

from hive.errors import HiveError
from hive.testbed.federation import COMMONS, Federation
from hive.testbed.member import POLL_S, Member

from . import graph, reverting
from .joining import live_count
from .stage import PATIENCE_S, Stage, require

VICTIM: Final = "bell-1"
WRITER_COUNT: Final = 4
HAMMER_S: Final = 1.5
MISSED_COUNT: Final = 256
NOTICE_S: Final = PATIENCE_S
CATCH_UP_S: Final = PATIENCE_S


class Hammer(threading.Thread):
    """A thread that writes memories continuously and records the acknowledged ids."""

    def __init__(self, member: Member, number: int) -> None:
        super().__init__(daemon=True)
        self._client = member.connect()
        self._number = number
        self.acknowledged: list[str] = []
        self.is_in_flight = False

    def run(self) -> None:
        """Writes until a call fails."""
        count = 0
        try:
            while True:
                count += 1
                self.is_in_flight = True
                made = self._client.remember(
                    f"writer {self._number} noted line {count} before the lights went out",
                    namespace=f"{COMMONS}/crash",
                )
                self.acknowledged.append(made["id"])
                self.is_in_flight = False
        except HiveError:
            self._client.close()


def play(stage: Stage, federation: Federation, forgotten: str) -> None:
    """Kills a node, writes and forgets once it is declared dead, then restarts and checks it."""
    stage.act(5, "crashing", f"{VICTIM} is killed with SIGKILL while writing")
    victim = federation[VICTIM]
    peer = victim.call("status")["node"]["peer"]
    graph.before_crash(victim)
    acknowledged = _kill_in_mid_write(stage, victim)
    snapshot = reverting.take_snapshot(victim)
    survivors = federation.others(victim)
    with stage.busy("waiting for failure detection"):
        noticed = federation.wait(
            lambda member: _state_of(member, peer) == "dead",
            survivors,
            "to detect the failure",
            NOTICE_S,
        )
    first, last = min(noticed.values()), max(noticed.values())
    stage.figure("death noticed by the first / last survivor", f"{first:.2f} / {last:.2f}", "s")
    stage.good(
        f"SWIM: the first of five peers detected the failure after {first:.2f} s, the last after "
        f"{last:.2f} s"
    )
    writer = federation["acme-1"]
    lines = [f"line {number} was written while bell was away" for number in range(MISSED_COUNT)]
    items = [{"text": line} for line in lines]
    missed = writer.call("remember_many", items=items, namespace=f"{COMMONS}/crash")["ids"]
    writer.call("forget", ids=[forgotten], reason="asked for while a node was down")
    stage.say(
        f"meanwhile {len(missed)} memories are written, and one that {VICTIM} holds is forgotten"
    )
    as_of_ms = graph.while_down(writer)
    _restart(stage, federation, victim)
    _nothing_lost(stage, federation, victim, [*acknowledged, *missed])
    held = victim.held(forgotten)
    require(held is not None and held["state"] == "forgotten", f"{VICTIM} kept a forgotten memory")
    stage.good(f"{VICTIM} also applied the forget that it missed while down")
    graph.compare(stage, victim, writer, as_of_ms)
    reverting.play(stage, federation, victim, snapshot)


def _kill_in_mid_write(stage: Stage, victim: Member) -> list[str]:
    hammers = [Hammer(victim, number) for number in range(WRITER_COUNT)]
    for hammer in hammers:
        hammer.start()
    with stage.busy("running four concurrent writers"):
        time.sleep(HAMMER_S)
        while any(each.is_alive() and not each.acknowledged for each in hammers):
            time.sleep(POLL_S)  # a writer ends if its call times out
    in_flight = sum(hammer.is_in_flight and hammer.is_alive() for hammer in hammers)
    victim.kill()
    for hammer in hammers:
        hammer.join(PATIENCE_S)
    acknowledged = [delta for hammer in hammers for delta in hammer.acknowledged]
    require(len(acknowledged) > 0, "nothing was acknowledged before the kill")
    require(in_flight > 0, "no write was in flight when the node was killed")
    stage.figure("acknowledged by the node before it was killed", len(acknowledged), "memories")
    stage.good(f"killed with {in_flight} writes in flight and {len(acknowledged)} acknowledged")
    return acknowledged


def _state_of(member: Member, peer: str) -> str:
    listed = member.call("peers")["peers"]
    return next((str(each["state"]) for each in listed if each["peer"] == peer), "gone")


def _restart(stage: Stage, federation: Federation, victim: Member) -> None:
    began = time.perf_counter()
    with stage.busy(f"restarting {VICTIM}"):
        victim.start()
        victim.await_ready()
        up_s = time.perf_counter() - began
        federation.wait(
            lambda member: live_count(member) == len(federation.members) - 1,
            federation.members,
            "to see all members again",
            CATCH_UP_S,
        )
        federation.wait_equal(f"{VICTIM} did not catch up", CATCH_UP_S)
    caught_up_s = time.perf_counter() - began
    stage.figure("restarted, without repair", up_s, "s")
    stage.figure("caught up: six identical digests", caught_up_s, "s")
    stage.good(
        f"up {up_s:.2f} s after its restart, no repair; six identical replica digests "
        f"after {caught_up_s:.2f} s"
    )


def _nothing_lost(stage: Stage, federation: Federation, victim: Member, ids: list[str]) -> None:
    for member in (victim, federation["corp-2"]):
        require_all(member, ids)
    stage.figure("acknowledged and lost", 0, f"of {len(ids)}", 0)
    stage.good(f"all {len(ids)} acknowledged memories are on {VICTIM} and on corp-2")


def require_all(member: Member, ids: list[str]) -> None:
    """Requires each memory to be live with its text, not only a stored header."""
    held = [member.held(delta) for delta in ids]
    lost = sum(each is None or each["state"] != "live" for each in held)
    require(not lost, f"{member.name} lost {lost} of {len(ids)} acknowledged memories")
