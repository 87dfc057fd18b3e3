"""An alias from a move says which shared namespace it hides."""

import re

import pytest

from hive.node import config

pytestmark = pytest.mark.integration


def test_results_and_doctor_name_both_namespaces_and_a_remedy_that_works(team):
    @team
    async def scenario(world, ann, bob):
        async def restart_with(*aliases):
            await world.stop(bob.node)
            config.amend(world.machines[bob.node].home.config_file, namespace_aliases=aliases)
            await world.settle()

        async def reported():
            findings = (await bob.call("doctor"))["findings"]
            return [row["detail"] for row in findings if row["code"] == "alias_hides_namespace"]

        shared = (await ann.call("project_invite", name="bell"))["namespace"]
        await restart_with("acme=bell/acme")
        (warning,) = (await bob.call("remember", text="private", namespace=shared))["warnings"]
        assert f"{shared} means your own bell/{shared}" in warning
        assert warning in (await bob.call("list", prefix="acme"))["warnings"]
        assert await reported() == [shared]
        for name in ("acme", "acme/notes", f"bell/{shared}"):
            assert "warnings" not in await bob.call("remember", text="private", namespace=name)

        await restart_with("acme=bell/acme", re.search('"(.*)"', warning)[1])
        await world.node(bob.node).renewer.renew_what_is_due()
        rights = [{"prefix": shared, "actions": ["remember"]}]
        await bob.call("agent_issue", name="scribe", capabilities=rights)
        done = await bob.call("remember", agent="scribe", text="shared", namespace=shared)
        assert "warnings" not in done
        assert not await reported()
        await world.settle()
        assert await ann.texts() == ["shared"]
