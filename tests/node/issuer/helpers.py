"""Helpers that several test files of this package use."""

from functools import partial

import trio

from hive.node.issuer import enrolment
from hive.trust.identity.standbys import is_full_standby
from simulations.nodes import operators

ALONE = {"names": ("acme-1",)}


async def invite(world, uses, issuer="acme-1"):
    return (await world.call(issuer, "invite", name="pod", writer=True, uses=uses))["invite"]


async def join(world, text, folder, **options):
    path = world.machines["acme-1"].home.path.with_name(folder)
    return await trio.to_thread.run_sync(
        partial(enrolment.join, path, text, run=trio.from_thread.run, **options)
    )


async def restart(world):
    await world.crash("acme-1")
    await world.restart("acme-1")


FIRST, WRITER = NAMES = ("acme-1", "acme-2")
STANDBY = "acme-3"


async def add_standby(world, name=STANDBY, inviter=FIRST):
    await operators.enrol_standby(world.machines[inviter], world.add(name))
    await world.settle()
    return world.node(name)


def standbys_seen_by(world, observer):
    trust = world.node(observer).trust
    identities = {name: world.node(name).own for name in world.running}
    return [
        name for name, own in identities.items() if is_full_standby(trust, own.org, own.inception)
    ]
