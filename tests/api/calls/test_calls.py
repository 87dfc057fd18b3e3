"""A refused call changes nothing, and a denial in an audited namespace is logged."""

import pytest

from hive import connect, initialise
from hive.api.calls.call import Caller
from hive.errors import (
    DeltaTooLarge,
    HiveError,
    NotPermitted,
    NotYetReplicated,
    Refused,
    StateError,
)
from hive.node import config
from hive.node.outbox import queue
from tests.support.node.guarded import forbid
from tests.support.node.offline import LAPTOP, disconnect, run, set_policy, states, texts

pytestmark = pytest.mark.integration

TOKEN = "ghp_" + "aB3" * 12


async def issue(call, name, prefix, *actions):
    await call("agent_issue", name=name, capabilities=[{"prefix": prefix, "actions": actions}])


def test_a_batch_that_exceeds_a_quota_stores_and_queues_none_of_its_items():
    @run
    async def _(world, laptop, office):
        path = world.node(LAPTOP).home.config_file
        await world.stop(LAPTOP)
        config.amend(path, quota_namespace_mib_max=1)
        await world.settle()
        items = [{"text": f"{n} {'x' * 8_000}", "indexed": False} for n in range(130)]
        for is_offline in (False, True):
            if is_offline:
                await disconnect(world)
            with pytest.raises(Refused, match="over_quota"):
                await laptop("remember_many", items=items)
            assert await texts(laptop) == []
        await world.settle()
        assert len((await laptop("remember_many", items=items[:122]))["ids"]) == 122


def test_a_batch_with_one_item_beyond_the_agents_rights_stores_nothing():
    @run
    async def _(world, laptop, office):
        await issue(laptop, "adder", "acme", "remember", "recall")
        await laptop("remember", text="old", key="k")
        items = [{"text": "first"}, {"text": "new", "key": "k"}]
        with pytest.raises(Refused, match="not_covered"):
            await laptop("remember_many", agent="adder", items=items)
        assert await texts(laptop) == ["old"]


def test_a_forget_that_one_namespace_refuses_erases_nothing_in_another():
    @run
    async def _(world, laptop, office):
        names = "acme/open", "acme/held", "acme/screened"
        free, held, screened = [
            (await laptop("remember", text=x, namespace=x))["id"] for x in names
        ]
        await set_policy(world, forbid("forget"), "acme/held")
        await set_policy(world, "refuse_credentials = true", "acme/screened")
        with pytest.raises(Refused, match="law_denied"):
            await laptop("forget", ids=[free, held])
        with pytest.raises(NotPermitted, match="credentials"):
            await laptop("forget", ids=[free, screened], reason=TOKEN)
        world.partition(LAPTOP)
        await world.advance(15)  # the lease has ended, but `acme/open` needs none
        with pytest.raises(Refused, match="no_lease"):
            await laptop("forget", ids=[free, screened], queue=False)
        assert len(await texts(laptop)) == 3


def test_a_forget_that_does_not_fit_in_the_outbox_queues_none_of_its_namespaces(monkeypatch):
    monkeypatch.setattr(queue, "QUEUED_COUNT_MAX", 1)

    @run
    async def _(world, laptop, office):
        ids = [(await laptop("remember", text=x, namespace=f"acme/{x}"))["id"] for x in "abc"]
        await set_policy(world, "refuse_credentials = true")
        await disconnect(world)
        with pytest.raises(StateError, match="nothing was queued"):
            await laptop("forget", ids=ids)
        assert await texts(laptop) == ["c", "b", "a"]
        await laptop("forget", ids=ids[:2])
        assert await states(laptop) == {"queued": 2}


def test_a_restore_of_cut_off_entries_that_one_namespace_refuses_restores_none():
    @run
    async def _(world, laptop, office):
        await laptop("remember", agent="other", text="before")
        await world.settle()
        world.partition(LAPTOP)
        await laptop("remember", agent="other", text="harmless", namespace="acme/open")
        await laptop("remember", agent="other", text=TOKEN, namespace="acme/screened")
        await world.revoke_agent(LAPTOP, "other")
        await world.settle()
        await set_policy(world, 'custody = ["vault"]', "acme/screened")
        with pytest.raises(Refused, match="custody"):
            await laptop("cut_off_restore", all=True)
        assert await texts(laptop) == ["before"]
        # Nobody could take a credential out of a cut-off entry, so only that entry stays out.
        await set_policy(world, "refuse_credentials = true", "acme/screened")
        assert "a GitHub token" in str(await laptop("cut_off_restore", all=True))
        assert sorted(await texts(laptop)) == ["before", "harmless"]


def test_a_refused_forget_keeps_the_queued_versions():
    @run
    async def _(world, laptop, office):
        id = (await laptop("remember", text="stored"))["id"]
        await set_policy(world, "refuse_credentials = true")
        await disconnect(world)
        await laptop("update", id=id, text="queued")
        for options in ({"reason": TOKEN}, {"reason": "x" * 2_000}, {"queue": False}):
            with pytest.raises((NotPermitted, DeltaTooLarge, Refused)):
                await laptop("forget", ids=[id], **options)
            assert (await texts(laptop), await states(laptop)) == (["queued"], {"queued": 1})


def test_a_refused_forget_keeps_a_coordinated_key():
    @run
    async def _(world, laptop, office):
        await set_policy(world, "coordinated = true\nrefuse_credentials = true")
        await office("remember", text="job", key="k")
        for reason in (TOKEN, "x" * 2_000):
            with pytest.raises((NotPermitted, DeltaTooLarge)):
                await office("forget", key="k", reason=reason)
            assert (await office("get", key="k"))["text"] == "job"


def test_every_kind_of_denial_is_in_the_read_log():
    @run
    async def _(world, laptop, office):
        place = {"namespace": "acme/ward"}
        await set_policy(world, "audit_reads = true", "acme/ward")
        id = (await laptop("remember", text="secret", key="k", **place))["id"]
        await issue(laptop, "outsider", "acme/open", "remember", "recall", "link", "forget_own")
        await issue(laptop, "reader", "acme", "recall")
        api = world.machines[LAPTOP].api

        async def task(*actions):
            made = await laptop("task_token", task="t", prefix="acme/open", actions=actions)
            return api.authenticate(made["token"])

        async def assert_logged(caller: Caller, operation, error=HiveError, **arguments):
            await world.advance(0.01)
            since = world.now_ms
            with pytest.raises(error):
                await api.call(operation, arguments, caller)
            reads = (await laptop("audit_log", prefix="acme/ward", outcome="denied"))["reads"]
            assert [x["operation"] for x in reads if x["at_ms"] >= since] == [operation]

        outsider, reader = api.as_agent("outsider"), api.as_agent("reader")
        for caller in (await task("recall", "forget_own"), await task("recall"), reader):
            await assert_logged(caller, "forget", key="k", **place)
            await assert_logged(caller, "forget", ids=[id])
            await assert_logged(caller, "update", id=id, tags=["new"])
            await assert_logged(caller, "remember", text="new", **place)
        waiting = {"must_see": [id], "must_see_timeout_s": 0.1}
        await assert_logged(outsider, "list", NotYetReplicated, prefix="acme/ward", **waiting)
        await assert_logged(outsider, "recall", NotYetReplicated, text="secret", **waiting)
        await assert_logged(outsider, "link", subject="a", relation="b", object="c", **place)
        await disconnect(world)
        await assert_logged(outsider, "get", id=(await laptop("remember", text="q", **place))["id"])


def test_a_write_that_is_refused_before_ingress_is_counted(tmp_path):
    initialise(tmp_path / "home", listen="127.0.0.1:0")
    with connect(tmp_path / "home") as hive:
        with pytest.raises(Refused, match="not_covered"):
            hive.remember("Not ours to write", namespace="bell/notes")
        assert hive.call("metrics")["refused_by_reason"]["not_covered"] == 1
