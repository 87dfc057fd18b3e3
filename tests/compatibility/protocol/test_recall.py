from hive.node.home import Home, initialise
from hive.protocol import events as ev
from hive.protocol.commands import Declined, Recall
from tests.compatibility.helpers import STRANGER, alone
from tests.support.node.node_world import living, run


def test_a_peer_answers_recall_through_a_search_effect():
    world, node, agent = alone()
    written = world.remember(node, agent, "otters", "seals")
    world.run(1)
    otters, _ = node.answers[written].ids
    asked = ev.Asked(900, Recall(agent.record.inception, "otters", "commons", 1))
    (search,) = node.peer.handle(asked, world.now(node))
    assert (type(search), search.namespaces) == (ev.Search, ("commons/notes",))
    (wider,) = node.peer.handle(ev.Searched(900, ((bytes(32), 9),), True), world.now(node))
    assert wider.count > search.count, "the only hit was gone"
    (reply,) = node.peer.handle(ev.Searched(900, ((otters, 7),), True), world.now(node))
    assert [(hit.held.delta.id, hit.score) for hit in reply.answer.hits] == [(otters, 7)]
    (reply,) = node.peer.handle(ev.Asked(901, Recall(STRANGER, "otters", "", 1)), world.now(node))
    assert isinstance(reply.answer, Declined)


def test_a_driver_answers_recall_from_its_index(tmp_path):
    initialise(tmp_path / "home")

    async def main():
        async with living(Home(tmp_path / "home"), is_online=False) as one:
            made = await one.call("remember", text="otters hold hands")
            (agent,) = one.node.peer.recordkeeping.agents
            answer = await one.node.driver.ask(Recall(agent, "otters", "", 5))
            assert [hit.held.delta.id.hex() for hit in answer.hits] == [made["id"]]

    run(main)
