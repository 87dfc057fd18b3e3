"""What a standby does with its rows about a namespace once a policy excludes its region."""

from functools import partial

import pytest

from hive.errors import StateError
from hive.node.standbys.messages import Rows
from hive.store.import_log import ImportLog
from simulations.nodes import operators
from tests.node.standbys.kinds.helpers import FIRST, certify, erase
from tests.node.standbys.test_erasures import sync

pytestmark = pytest.mark.integration


async def add_standby(world, name, region):
    await operators.enrol_standby(world.machines[FIRST], world.add(name), region=region)
    await world.advance(15)


async def restrict(world, *regions):
    source = f'namespace = "commons"\nregions = {list(regions)}'
    await world.call(FIRST, "policy_propose", source=source, approve=True)
    await world.advance(45)


def history(world, name):
    return {block for block, _ in ImportLog(world.node(name).home.path).read(0, "commons")}


def rows(world, name, kind):
    return list(world.node(name).standbys.kinds[kind].rows())


def test_the_only_copy_stays_and_goes_to_no_other_excluded_standby(in_world, tmp_path):
    @partial(in_world, names=(FIRST,))
    async def _(world):
        await sync(world, FIRST, tmp_path)
        await certify(world, FIRST, await erase(world, FIRST, "Dora"))
        invited = await world.call(FIRST, "invite", name="writer", region="eu")
        await operators.join_node(world.add("writer"), invited["invite"])
        blocks = history(world, FIRST)
        await restrict(world, "eu")
        assert not world.node(FIRST).store.heads("commons")
        await add_standby(world, "far", "us")
        assert history(world, FIRST) == blocks
        for kind in ("subject-cases", "erasure-receipts", "imports"):
            assert rows(world, FIRST, kind), kind
            assert not rows(world, "far", kind), kind

        far = world.node("far")
        page = Rows("imports", tuple(rows(world, FIRST, "imports")), ())
        sender = far.trust.node_chain(world.node(FIRST).own.inception)
        assert not await far.standbys.replica.accept_handover(sender, page)

        await add_standby(world, "near", "eu")
        await world.advance(30)
        assert history(world, "near") >= blocks
        assert not history(world, FIRST)
        assert not list(world.node(FIRST).kinds.erasures.rows())
        assert rows(world, "near", "subject-cases")
        assert await sync(world, "near", tmp_path) == ["guests.csv:3"]


def test_an_import_waits_for_the_history_on_a_standby_that_is_permitted_again(in_world, tmp_path):
    @partial(in_world, names=(FIRST,))
    async def _(world):
        await sync(world, FIRST, tmp_path)
        await erase(world, FIRST, "Dora")
        await add_standby(world, "near", "eu")
        await restrict(world, "eu")
        assert not history(world, FIRST)
        await world.stop("near")
        await restrict(world, "eu", "local")
        with pytest.raises(StateError, match="has not returned"):
            await sync(world, FIRST, tmp_path)
        await world.restart("near")
        await world.advance(30)
        assert await sync(world, FIRST, tmp_path) == ["guests.csv:3"]
