"""Credential screening on whole nodes of several organisations."""

from functools import partial

import pytest

from hive.errors import NotPermitted

TOKEN = "ghp_" + "aB3" * 12


async def propose(world, rule):
    source = f'namespace = "commons"\n{rule}'
    action = await world.call("acme-1", "policy_propose", source=source)
    for node in ("cora-1", "bell-1"):
        await world.call(node, "policy_approve", id=action["id"])
    return partial(world.call, "acme-1", "policy_approve", id=action["id"])


async def writes(call, token):
    place = {"namespace": "commons/ops"}
    id = (await call("remember", text="harmless", **place))["id"]
    link = {"subject": "ci", "relation": "uses", "object": token}
    fields = {"title": token, "key": token, "tags": [token], "metadata": {"a": ["\n" + token]}}
    return [
        partial(call, "remember", text=token, **place),
        *(partial(call, "remember", text="a", **{k: v}, **place) for k, v in fields.items()),
        partial(call, "remember_many", items=[{"text": "b"}, {"text": token}], **place),
        partial(call, "link", **link, **place),
        partial(call, "link_many", links=[link | {"subject": "cd"}], **place),
        partial(call, "entity_register", name="ci", aliases=[token], **place),
        partial(call, "dispute", id=id, because=token),
        partial(call, "update", id=id, text=token),
        partial(call, "kg_invalidate", id=id, reason=token),
        partial(call, "forget", ids=[id], reason=token),
    ]


def test_every_shared_write_is_refused_until_a_policy_allows_it(in_world):
    @in_world
    async def scenario(world):
        call = partial(world.call, "bell-1")
        for write in await writes(call, TOKEN):
            with pytest.raises(NotPermitted, match="refuses credentials"):
                await write()
        assert not world.files_containing("bell-1", TOKEN)
        assert (await call("remember", text=TOKEN, namespace="bell"))["warnings"]
        approve = await propose(world, "refuse_credentials = false")
        await approve()
        await world.advance(10)
        for write in await writes(call, other := TOKEN.replace("B", "C")):
            warnings = str((await write())["warnings"])
            assert "a GitHub token" in warnings
            assert other not in warnings


@pytest.mark.parametrize("grant", ["holders", "readers"])
def test_a_namespace_that_a_policy_opens_to_a_partner_refuses_credentials(in_world, grant):
    @in_world
    async def scenario(world):
        async def is_stored_after(namespace, rule):
            source = f'namespace = "{namespace}"\n{rule}'
            await world.call("acme-1", "policy_propose", source=source, approve=True)
            await world.advance(10)
            try:
                await world.call("acme-1", "remember", text=TOKEN, namespace="acme/ops/ci")
            except NotPermitted:
                return False
            return True

        assert not await is_stored_after("acme/ops", f'{grant} = ["bell"]')
        assert await is_stored_after("acme/ops/ci", "refuse_credentials = false")
        assert not await is_stored_after("acme", "refuse_credentials = true")


def test_a_queued_credential_is_refused_by_a_policy_that_came_later(in_world):
    @in_world
    async def scenario(world):
        allow = await propose(world, "refuse_credentials = false")
        await allow()
        await world.advance(10)
        approve = await propose(world, 'description = "without the exception"')
        world.partition("cora-1")
        await world.advance(60)
        done = await world.call("cora-1", "remember", text=TOKEN, namespace="commons", queue=True)
        assert done["queued"]
        assert "a GitHub token" in str(done["warnings"])
        await approve()
        world.heal()
        await world.advance(60)
        assert "refuses credentials" in str(await world.call("cora-1", "outbox_list"))
        assert not world.files_containing("acme-1", TOKEN)
