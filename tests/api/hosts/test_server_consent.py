"""An invite names the partners, but a joiner learns only later that one of them is a server."""

from functools import partial
from unittest.mock import Mock

import click
import pytest
import trio

from cli.start.sharing.inviting import invite
from cli.start.sharing.steps import Sharing
from hive.node.projects.repositories import Repository
from tests.api.hosts.test_team_server import add_server
from tests.support.hosts.team import Clone


def test_a_joiner_must_confirm_again_if_a_partner_is_a_server(in_world):
    async def scenario(world):
        async def bind(agreed, confirm):
            def call(operation, **arguments):
                return trio.from_thread.run(partial(world.call, bob.node, operation, **arguments))

            session = Mock(call=call, say=said.append, confirm=confirm)
            run = Sharing(
                session, Repository(**bob.repository), is_dry_run=False, is_confirmed=False
            )
            await trio.to_thread.run_sync(run.bind, namespace, "", agreed)

        said = []
        refuse = Mock(side_effect=click.Abort)
        ann = Clone(world, "acme-1")
        bob = await ann.add_colleague("bob")
        namespace = await ann.namespace()
        await bind(["acme"], refuse)
        refuse.assert_not_called()

        await bob.call("project_unshare")
        await add_server(ann)
        await world.settle(full_mesh_wait_s=0)
        with pytest.raises(click.Abort):
            await bind(["acme", "hub"], refuse)
        assert "hub is a server" in said[-1]
        assert await bob.namespace() != namespace
        await bind(["acme", "hub"], Mock())
        assert await bob.namespace() == namespace

    in_world(scenario, names=("acme-1",), is_governed=False)


def test_a_preview_names_a_server_that_has_not_joined_yet(in_world):
    async def scenario(world):
        def call(operation, **arguments):
            return trio.from_thread.run(partial(world.call, ann.node, operation, **arguments))

        ann = Clone(world, "acme-1")
        await ann.add_colleague("bob")
        await ann.call("project_invite", name="hub", at=world.add("hub-1").listen)
        said = []
        session = Mock(call=call, say=said.append)
        run = Sharing(session, Repository(**ann.repository), is_dry_run=True, is_confirmed=False)

        def preview():
            with click.Context(click.Command("share", params=[click.Option(["--as"])])):
                invite(run, "cy", "", None, "")

        await trio.to_thread.run_sync(preview)
        assert "hub is a server" in said[-1]

    in_world(scenario, names=("acme-1",), is_governed=False)
