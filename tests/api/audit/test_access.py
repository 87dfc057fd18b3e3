"""An access review names the nodes that a policy excluded after they could store a copy."""


def test_a_review_names_a_holder_that_was_removed_while_it_was_off(in_world):
    @in_world
    async def scenario(world):
        async def set_policy(rules):
            source = f'namespace = "acme/shared"\n{rules}'
            action = await world.call("acme-1", "policy_propose", source=source, approve=True)
            for _ in range(60):
                found = await world.call("acme-1", "policy_action", id=action["id"])
                if found["state"] == "active":
                    return
                await world.advance(1)
            raise AssertionError(found)

        async def warnings(namespace):
            review = await world.call("acme-1", "audit_access", namespace=namespace)
            return str(review["warnings"])

        await set_policy('holders = ["bell"]')
        await world.call("acme-1", "remember", text="Call Anna", namespace="acme/shared/calls")
        assert "excluded" not in await warnings("acme")
        await world.stop("bell-1")
        await set_policy("retention_days = 99")
        for namespace in ("acme", "acme/shared/calls"):
            assert "excluded bell-1 of bell." in await warnings(namespace)
        assert "excluded" not in await warnings("acme/private")
