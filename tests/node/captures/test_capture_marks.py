from hive.importers.earlier import Marks, marks_file
from hive.importers.model import Item, destination
from tests.api.hosts.helpers import capture
from tests.support.importers.marks import take


def test_what_release_0_5_captured_is_not_repeated_and_stays_erased(in_world):
    async def scenario(world):
        place = {"namespace": "acme/conversations/shop", "kind": "message", "tags": ["user"]}
        for text in (texts := ("DB_PASS=unmasked", "Anna is ill")):
            made = await world.call("acme-1", "remember", text=text, **place)
        author = (await world.call("acme-1", "destination"))["author"]
        where = destination(place["namespace"], author)
        with Marks(marks_file(world.machines["acme-1"].home.path)) as marks:
            take(marks, (Item(each, tags=("user",)).digest(where) for each in texts))
        await world.stop("acme-1")
        await world.restart("acme-1")  # the upgrade, before the message is erased
        await world.call("acme-1", "forget", ids=[made["id"]])
        assert not (await capture(world, *texts))["ids"]
        (id,) = (await capture(world, *texts, project="blog"))["ids"]
        assert (await world.call("acme-1", "get", id=id))["text"] == "DB_PASS=***"

    in_world(scenario, names=("acme-1",))
