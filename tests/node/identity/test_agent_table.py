import pytest

from hive import NotFound, Refused, StoreError
from hive.api.service import Api
from hive.trust.records import AgentRecord
from tests.node.identity.agents_helpers import items, names, on_node, writes
from tests.support.node.node_world import HOUR_MS, found

pytestmark = pytest.mark.virtual_time


def test_idle_agents_are_not_in_memory_and_their_tokens_work_after_a_restart(home):
    made = on_node(home, lambda one: one.call("agent_issue_many", items=items(150), tokens=True))
    assert len(list(home.keys.glob("agent-*"))) == 1

    async def use(one):
        assert len(one.node.peer.core.trust.records_of(AgentRecord)) == 1
        api = Api(one.node)
        caller = api.authenticate(made["agents"][149]["token"])
        await api.call("remember", {"text": "mine"}, caller)
        with pytest.raises(Refused):
            await api.call("remember", {"text": "not mine", "namespace": "home/u000"}, caller)
        assert one.node.agents.active_count == 1
        page = await one.call("token_list", offset=100, limit=49)
        assert (len(page["tokens"]), page["has_more"]) == (49, True)
        assert len((await one.call("token_list", agent="u007"))["tokens"]) == 1

    on_node(home, use)


def test_a_lost_agent_table_is_rebuilt_and_a_damaged_one_stops_only_derived_key_agents(home):
    on_node(home, lambda one: one.call("agent_issue_many", items=items(3)))
    (home.path / "agents.sqlite").write_bytes(b"garbage" * 999)

    async def use(one):
        assert await one.call("remember", text="an agent with a key file")
        with pytest.raises(StoreError, match=r"agents\.sqlite"):
            await writes(one, "u000")

    on_node(home, use)
    (home.path / "agents.sqlite").unlink()
    assert on_node(home, names) == ["me", "u000", "u001", "u002"]


def test_the_list_pages_and_filters_by_name_assertion_and_last_use(tmp_path, skew):
    home = found(tmp_path, ("acme",)).member("acme")
    vetted = items(5, "acme", assertions=["hipaa_compliant=true"])

    async def issue(one):
        await one.call("agent_issue_many", items=[*items(3, "acme"), *vetted[3:]])
        await one.call("agent_issue", name="u002x", custody="file")
        await writes(one, "u001", "acme")
        skew.ms += HOUR_MS
        await one.call("list", agent="u004")

    async def check(one):
        page = await one.call("agents", prefix="u", limit=3)
        assert await names(one, prefix="u", after=page["next"]) == ["u002x", "u003", "u004"]
        assert await names(one, assertion="hipaa_compliant=true") == ["u003", "u004"]
        assert await names(one, assertion="hipaa") == []
        assert await names(one, used_within_s=600) == ["u004"]
        assert await names(one, prefix="u00", idle_for_s=7_200) == ["u000", "u002", "u002x", "u003"]
        assert [bool(each["last_use_ms"]) for each in page["agents"]] == [False, True, False]
        with pytest.raises(NotFound):
            await one.call("list", agent="u005")

    on_node(home, issue)
    on_node(home, check)
