"""Reverts an issuer to a snapshot, after which its only peer is a plain writer.

Guarantee P4: within ten seconds of getting its later writes back, the node refuses a token that was
revoked since the snapshot, and an invite that was cancelled.
"""

from __future__ import annotations

from functools import partial
from typing import Final

import trio

from hive.errors import HiveError
from hive.node.issuer.enrolment import join

from ..script import Step
from ..session import Session
from .guarantees import EFFECT_S_MAX, Guarantees, Order, Token
from .setup import APP_AGENT
from .surfaces import Surfaces

RETURN_S_MAX: Final = 60


async def revert_beside_writer(session: Session, guarantees: Guarantees, step: Step) -> str:
    """Call it on settled nodes. It leaves the two nodes cut off from the others."""
    world = session.world
    deployment = session.deployment
    node = step.node
    writer = step.options["peer"]
    if deployment.pool or node not in deployment.issuers or writer not in deployment.writers:
        return "skipped"
    made = await world.machines[node].call("token_create", None, {"agent": APP_AGENT})
    token = Token(made["id"], made["token"], deployment.issuers)
    guest = f"acme-n{step.number}"
    invite = (await session.call(node, "invite", name=guest, writer=True))["invite"]
    await world.snapshot(node)

    await session.call(node, "token_revoke", id=token.id)
    await session.call(node, "invite_cancel", name=guest)
    order = Order(step.number, f"acme/reverted/{step.number}")
    id = (await session.call(node, "remember", text=order.text, namespace=order.namespace))["id"]
    await world.settle()

    session.is_calm = False
    await world.crash(node)
    world.partition(node, writer)
    await world.revert(node)
    is_back = await Surfaces(session, node, order, id).await_shown(RETURN_S_MAX)
    session.expect("P8", node, "a reverted node gets its write back", is_back, True)
    await guarantees.check_refused(token, [node], EFFECT_S_MAX)
    await world.advance(1)
    session.expect(
        "P4", node, "a cancelled invite", await _enrols(session, step, guest, invite), False
    )
    return "done"


async def _enrols(session: Session, step: Step, guest: str, invite: str) -> bool:
    """Runs `hive join` on a new machine, which never starts."""
    world = session.world
    machine = world.add(guest)
    await world.remove(guest)
    world.put_beside(guest, step.node)
    run = partial(join, machine.home.path, invite, listen=machine.listen, run=trio.from_thread.run)
    try:
        with machine.command():
            await trio.to_thread.run_sync(run)
    except HiveError:
        return False
    return True
