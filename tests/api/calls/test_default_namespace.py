"""A default namespace that follows from an agent's rights does not move by itself."""

import pytest

from hive.errors import ConfigError, StateError
from hive.node.migrations import step9_default_namespaces
from hive.node.standbys.kinds.base import meta_names
from hive.node.standbys.kinds.default_namespaces import PREFIX, DefaultNamespaces
from hive.trust.capability import ACTIONS

NODE = "acme-1"
ALL = [name for name in ACTIONS if name != "issue_agent"]
RIGHTS = [{"prefix": prefix, "actions": ALL} for prefix in ("acme/crm", "acme/scratch")]


async def set_readers(world, *readers):
    source = f'namespace = "acme/crm"\nreaders = {list(readers)}'
    if not readers:
        source = 'namespace = "acme/crm"\ndescription = "private"'
    await world.call(NODE, "policy_propose", source=source, approve=True)
    await world.advance(10)


async def new_bot(world, name="bot"):
    await world.call(NODE, "agent_issue_many", items=[{"name": name, "capabilities": RIGHTS}])
    token = (await world.machines[NODE].call("token_create", None, {"agent": name}))["token"]

    async def call(operation, **arguments):
        return await world.call(NODE, operation, bearer=token, **arguments)

    return call


async def default_of(call):
    return (await call("capabilities"))["default_namespace"]


def test_a_default_that_becomes_shared_stays_and_takes_no_write_until_it_is_confirmed(in_world):
    @in_world
    async def scenario(world):
        bot = await new_bot(world)
        unused = await new_bot(world, "unused")
        await bot("remember", text="Ann has diabetes", scope_id="ann")
        id = (await bot("remember", text="First", key="winner"))["id"]
        task = (await bot("task_token", task="t", actions=["remember"]))["token"]
        repository = {"name": "shop", "folder": "shop", "path": "ab" * 8}
        project = (await bot("project", repository=repository))["namespace"]
        await set_readers(world, "bell")

        assert await default_of(bot) == await default_of(unused) == "acme/crm"
        assert await default_of(await new_bot(world, "later")) == "acme/scratch"
        assert (await bot("get", key="winner"))["text"] == "First"
        for write in (
            lambda: bot("remember", text="Secret"),
            lambda: unused("remember", text="Secret"),
            lambda: bot("remember", text="Secret", scope_id="bob"),
            lambda: bot("remember", text="Secret", key="winner"),
            lambda: bot("remember", text="Secret", namespace="acme/crm/langgraph.store"),
            lambda: bot("remember", text="Secret", namespace=project),
            lambda: bot("link", subject="Secret", relation="is", object="b"),
            lambda: bot("destination", confirmed=True),
            lambda: world.call(NODE, "remember", text="Secret", bearer=task),
            lambda: world.machines[NODE].call("remember", None, {"text": "Secret", "agent": "bot"}),
        ):
            with pytest.raises(StateError, match="acme/crm was private") as refused:
                await write()
        assert "`hive agent set-namespace bot acme/crm`" in refused.value.hint
        assert not world.files_containing(NODE, "Secret")
        await bot("remember", text="Named", namespace="acme/crm")
        await bot("remember", text="Named", namespace="acme/crm/bob")
        await bot("update", id=id, text="Second")
        await bot("forget_matching", scope_id="ann")
        assert not (await bot("list", prefix="acme/crm/ann"))["memories"]

        await world.call(NODE, "agent_set_namespace", name="bot", namespace="acme/crm")
        await world.call(NODE, "agent_set_namespace", name="unused", namespace="acme/scratch/a")
        assert (await bot("remember", text="Confirmed"))["namespace"] == "acme/crm"
        assert (await unused("remember", text="Changed"))["namespace"] == "acme/scratch/a"

        await set_readers(world)
        await bot("remember", text="Private again")
        await set_readers(world, "cora")
        with pytest.raises(StateError, match="was private"):
            await bot("remember", text="Secret")


def test_only_a_derived_default_can_be_set_and_only_within_the_agents_rights(in_world):
    @in_world
    async def scenario(world):
        await new_bot(world)
        await world.call(NODE, "agent_issue", name="free")
        for name, namespace, error, message in (
            ("bot", "commons", ConfigError, "may not use"),
            ("bot", "Not a name", ConfigError, "namespace"),
            ("free", "acme/crm", ConfigError, "`namespace` setting"),
            ("nobody", "acme/crm", StateError, "no agent"),
        ):
            with pytest.raises(error, match=message):
                await world.call(NODE, "agent_set_namespace", name=name, namespace=namespace)


def test_an_agent_of_the_last_release_keeps_the_default_that_it_has_at_the_upgrade(
    in_world, monkeypatch
):
    async def record_nothing(*_):
        pass

    @in_world
    async def scenario(world):
        with monkeypatch.context() as last_release:
            last_release.setattr(DefaultNamespaces, "record", record_nothing)
            await world.call(NODE, "agent_issue", name="filed", capabilities=RIGHTS)
            bot = await new_bot(world)
            await set_readers(world, "bell")
        node = world.node(NODE)
        await step9_default_namespaces.run(node)
        assert len(list(meta_names(node.store, PREFIX))) == 2
        await set_readers(world)
        assert await default_of(bot) == "acme/scratch"
