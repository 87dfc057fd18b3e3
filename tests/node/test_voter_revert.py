"""The only voter returns from a disk snapshot."""


def test_a_routine_proposal_after_a_revert_does_not_fork_the_log(in_world):
    @in_world
    async def _(world):
        rights = [{"prefix": "commons", "actions": ["recall"]}]
        await world.call("acme-1", "agent_issue", name="scribe", capabilities=rights)
        await world.revoke_agent("acme-1", "scribe")  # the voter has yet to report it to the log
        await world.snapshot("acme-1")
        source = 'namespace = "acme/x"'
        action = await world.call("acme-1", "policy_propose", source=source, approve=True)
        await world.settle()
        await world.revert("acme-1")
        await world.settle()
        assert (await world.call("acme-1", "policy_action", id=action["id"]))["state"] == "active"
