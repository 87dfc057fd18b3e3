"""Demo step: a forgotten memory stays forgotten on every node, even if it is imported again."""

from __future__ import annotations

import time
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from hive.testbed.federation import Federation
from hive.testbed.member import Member

from .corpus import Memory
from .stage import PATIENCE_S, Stage, require

FORGET_S: Final = PATIENCE_S


def play(stage: Stage, federation: Federation, memory: Memory) -> None:
    """Forgets a memory on its author's node, then imports an earlier export on another node."""
    stage.act(6, "forgetting", "A memory is forgotten on every node")
    target = memory.id
    author, elsewhere = federation["acme-1"], federation["corp-2"]
    copy = elsewhere.call("bundle", ids=[target])["bundle"]
    require(_is_recalled(federation["corp-1"], memory), "corp-1 does not recall the target")
    text = author.call("get", id=target)["text"]
    require(_is_on_disk(elsewhere, text), "the text is not in corp-2's files")
    author.call("forget", ids=[target], reason="the author asked for it")
    began = time.perf_counter()
    with stage.busy("replicating the forget"):
        federation.wait(
            lambda member: _is_forgotten(member, target),
            federation.members,
            "to forget",
            FORGET_S,
            0.002,
        )
    took_ms = (time.perf_counter() - began) * 1_000
    stage.figure("forgotten on all six after its acknowledgement", took_ms, "ms")
    stage.good(
        f"forgotten on all six nodes {took_ms:.0f} ms after the author's node acknowledged it"
    )
    for member in federation.writers:
        require(not _is_recalled(member, memory), f"{member.name} still recalls it")
    admitted = elsewhere.call("take_bundle", bundle=copy)["admitted"]
    require(
        not admitted and _is_forgotten(elsewhere, target),
        "importing an old copy restored the forgotten memory",
    )
    stage.good("no agent can recall it, and importing an earlier export does not restore it")
    federation.wait_equal("the replicas diverged after the forget", FORGET_S)
    stage.good("the header and proof remain: six identical replica digests")
    with stage.busy("erasing the text from the running nodes' files"):
        for member in federation:
            member.call("compact")
            require(not _is_on_disk(member, text), f"the text is still in {member.name}'s files")
        status: dict[str, Any] = {}

        def has_receipts(member: Member) -> bool:
            status.update(member.call("forget_status", id=target, wait_s=1))
            return len(status["confirmed"]) == len(federation.members)

        federation.wait(has_receipts, [author], "to collect six receipts", FORGET_S, 0.1)
    stage.good("the text is in no file of the six running nodes, and each signed a receipt for it")
    for holder in status["unconfirmed"]:
        stage.good(f"{holder['name']}, which has left, is listed as not confirmed")


def _is_on_disk(member: Member, text: str) -> bool:
    for path in filter(Path.is_file, member.home.rglob("*")):
        with suppress(FileNotFoundError):  # a running node replaces its index files
            if text.encode() in path.read_bytes():
                return True
    return False


def _is_forgotten(member: Member, target: str) -> bool:
    held = member.held(target)
    return held is not None and held["state"] == "forgotten" and not held["body"]


def _is_recalled(member: Member, memory: Memory) -> bool:
    hits = member.call("recall", text=memory.question, count=10)["hits"]
    return any(hit["id"] == memory.id for hit in hits)
