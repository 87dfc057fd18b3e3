"""A node whose record has expired is back in service soon after its issuer is."""


def test_an_expired_node_retries_its_renewal_within_seconds(in_world):
    async def scenario(world):
        await world.stop("acme-1")
        await world.jump(2)
        await world.advance(1)
        assert "renewal_unanswered" in [line["event"] for line in world.log("acme-2")]
        restarted_ms = world.now_ms
        await world.settle()
        await world.call("acme-2", "remember", text="renewed")
        assert world.now_ms - restarted_ms < 15_000

    in_world(scenario, names=("acme-1", "acme-2"))
