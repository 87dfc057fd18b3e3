"""Part of the crash step: a node's store is reverted to a snapshot, and the node writes at once."""

from __future__ import annotations

import shutil
import time
from pathlib import Path
from typing import Final

from hive.errors import Refused
from hive.node.home import Home
from hive.protocol.refusals import NOT_FRESH
from hive.store.lmdb.store import DATA_FILE
from hive.testbed.federation import COMMONS, Federation
from hive.testbed.member import POLL_S, Member

from .stage import PATIENCE_S, Stage, require

NAMESPACE: Final = f"{COMMONS}/trades"
HEAL_S: Final = PATIENCE_S


def take_snapshot(member: Member) -> Path:
    """Copies the store of a node that is down."""
    snapshot = member.home.with_name(f"{member.name}.snapshot")
    shutil.copyfile(Home(member.home).store / DATA_FILE, snapshot)
    return snapshot


def play(stage: Stage, federation: Federation, victim: Member, snapshot: Path) -> None:
    """The file keeps its inode, so the node cannot tell the revert from a restart."""
    texts = [f"trade {number} was agreed before the revert" for number in range(3)]
    items = [{"text": text} for text in texts]
    victim.call("remember_many", items=items, namespace=NAMESPACE, durability="quorum:2")
    victim.kill()
    shutil.copyfile(snapshot, Home(victim.home).store / DATA_FILE)
    snapshot.unlink()
    stage.say(
        f"{victim.name} writes 3 trades with quorum:2; then its disk is reverted to a snapshot"
    )
    texts.append("a trade agreed right after the revert")

    def lists_each_once(member: Member) -> bool:
        listed = member.call("list", prefix=NAMESPACE)["memories"]
        return sorted(each["text"] for each in listed) == sorted(texts)

    with stage.busy(f"restarting {victim.name} from the snapshot"):
        federation.start([victim])
        began = time.perf_counter()
        _write_once_fresh(victim, texts[-1])
        federation.wait(lists_each_once, federation.members, "to list all trades", HEAL_S, 0.2)
        federation.wait_equal(f"{victim.name} did not heal", HEAL_S)
    healed_s = time.perf_counter() - began
    has_forked = victim.call("status")["healed_forks"] > 0
    how = "healed the fork that its write made" if has_forked else "fetched its own log first"
    stage.figure("healed after a snapshot revert", healed_s, "s")
    stage.good(f"{victim.name} {how}: all six nodes list all 4 trades after {healed_s:.2f} s")


def _write_once_fresh(member: Member, text: str) -> None:
    give_up_at = time.perf_counter() + HEAL_S
    with member.connection() as client:
        while True:
            try:
                client.remember(text, namespace=NAMESPACE)
            except Refused as error:
                is_early = error.reason == NOT_FRESH.code and time.perf_counter() < give_up_at
                require(is_early, f"{member.name} refused a write after the revert: {error}")
                time.sleep(POLL_S)
            else:
                return
