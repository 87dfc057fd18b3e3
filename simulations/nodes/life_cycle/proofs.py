"""Checks erasure against the bytes in each node's files: passes, receipts and certificates."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any, Final

from hive.api.erasure.certificates import verify_certificate

from ..reference.model import Write
from ..session import Session

RECEIPT_COUNT: Final = 3
"""`prove` asks for the receipts of this many forgotten writes, newest first."""
_MARKER: Final = re.compile(rb"zq[0-9]{4,8}qz")


def markers_in(value: object) -> set[bytes]:
    """The words in a JSON value that identify a step's text."""
    return set(_MARKER.findall(json.dumps(value).encode()))


def markers_on_disk(session: Session, node: str) -> dict[bytes, str]:
    """Those words in a node's files, free pages included, each with a file that has it."""
    files = session.world.machines[node].home.image()
    return {word: name for name, data in files.items() for word in _MARKER.findall(data or b"")}


def _unexpected(session: Session, node: str) -> dict[bytes, str]:
    """The texts in a node's files, free pages included, that the model does not keep there."""
    unwritten = session.undecided - {each.text for each in session.observer.writes.values()}
    kept = markers_in([*session.observer.model(node).kept_texts(), *unwritten])
    found = markers_on_disk(session, node)
    return {marker: name for marker, name in found.items() if marker not in kept}


def check_files(session: Session, node: str) -> None:
    """Call it after an erasure pass, with no write awaiting approval."""
    left = [f"{x.decode()} in {name}" for x, name in sorted(_unexpected(session, node).items())]
    session.expect("P11", node, "erased text in the files", left, [])


async def check_proofs(session: Session, node: str, *, must_be_complete: bool = False) -> None:
    """Asks a node for the certificates of its cases and for some receipts."""
    for case in (await session.call(node, "subject_cases"))["cases"]:
        since_ms = session.world.now_ms
        found = await session.call(node, "subject_certificate", case=case["id"], wait_s=1)
        certificate, model = found["certificate"], session.observer.model(node)
        _check_certificate(session, node, certificate, since_ms)
        if certificate["is_complete"]:
            memories = filter(None, (model.memory_of(x["id"]) for x in certificate["entries"]))
            left = sorted({x.id for each in memories for x in each.history})
            session.expect("P11", node, "versions left despite a complete certificate", left, [])
    model = session.observer.model(node)
    own = [x for x in model.forgotten & model.holdings.logged if _is_gone(session, node, x)]
    for write in sorted(own)[-RECEIPT_COUNT:]:
        since_ms = session.world.now_ms
        wait = {} if must_be_complete else {"wait_s": 1}  # a link may still be reopening
        found = await session.call(node, "forget_status", id=write.id, **wait)
        _check_certificate(session, node, found["certificate"], since_ms)
        memory = model.memory_of(write.id)
        if must_be_complete and not (memory and set(memory.versions) - model.erased):
            waiting = [(each["name"], each["state"]) for each in found["unconfirmed"]]
            session.expect("P11", node, f"holders without a receipt: {write.id}", waiting, [])
            unproven = found["certificate"]["entries"][0]["unconfirmed"]
            session.expect("P11", node, f"holders without a proof: {write.id}", unproven, {})


def _is_gone(session: Session, node: str, write: Write) -> bool:
    """Whether a forget of this node's organisation names the write."""
    forgets = session.observer.model(node).statements("forget")
    return write.org == session.world.org_of(node) and any(write.id in x.targets for x in forgets)


def _check_lost_nodes(
    session: Session, node: str, certificate: Mapping[str, Any], write: Write
) -> None:
    """A certificate must name every lost node that had the text, and no running one as retired."""
    named = {each["node"] for each in certificate.get("retired_nodes", ())}
    holders = {
        id for id, x in session.lost.items() if write in x.held and session.must_know(node, x)
    }
    wrong = sorted((holders - named) | (named - session.lost.keys()))
    session.expect("P11", node, f"retired nodes in a certificate: {write.id}", wrong, [])


def _check_certificate(
    session: Session, node: str, certificate: Mapping[str, Any], since_ms: int
) -> None:
    """A receipt speaks for the time of its signing, so only new ones are compared with files."""
    problems = verify_certificate(certificate, None, session.world.now_ms)["problems"]
    session.expect("P11", node, "invalid certificate", problems, [])
    files: dict[str, dict[bytes, str]] = {}
    running = {session.world.node(x).own.inception.hex(): x for x in session.world.running}
    for entry in certificate["entries"]:
        if (write := session.observer.writes.get(entry["id"])) is None:
            continue  # a pending write that was never made
        session.touch([write], "prove")
        if session.is_calm and entry["state"] == "forgotten":
            _check_lost_nodes(session, node, certificate, write)
        for receipt in entry["receipts"]:
            if receipt["at_ms"] >= since_ms and (signer := running.get(receipt["node"])):
                if signer not in files:
                    files[signer] = _unexpected(session, signer)
                left = [files[signer][x] for x in markers_in(write.text) if x in files[signer]]
                if write in session.observer.model(signer).readable:
                    left.append("its answers")
                session.expect("P11", signer, f"text left despite a receipt: {write.id}", left, [])
