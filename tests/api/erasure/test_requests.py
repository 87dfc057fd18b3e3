"""Subject requests travel as memories, but are not read as memories."""

from functools import partial

import pytest

pytestmark = pytest.mark.integration


def test_requests_are_not_listed_but_a_users_namespace_of_that_name_is(in_world):
    async def scenario(world):
        acme, bell = (partial(world.call, name) for name in ("acme-1", "bell-1"))
        await bell("remember", text="Erika Beispiel maintains it", namespace="commons/inventory")
        await acme("remember", text="Answer in 30 days", namespace="commons/legal/subject-requests")
        await world.settle()
        assert (await acme("subject_erase", term="Erika Beispiel"))["requests"]
        await world.settle()
        for call in (acme, bell):
            assert len((await call("list"))["memories"]) == 2
            assert len((await call("changes", from_start=True))["changes"]) == 2
            assert (await call("taxonomy"))["total"] == 2
            assert len((await call("list", namespace="commons/inventory"))["memories"]) == 1
        await acme("forget_matching", namespace="commons")
        await world.settle()
        (request,) = (await bell("subject_requests"))["requests"]
        assert request["state"] == "open"

    in_world(scenario, names=("acme-1", "bell-1"))
