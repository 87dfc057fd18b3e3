"""Projects on several machines of one person, after an upgrade and after a restore."""

import json
import shutil
from contextlib import suppress
from dataclasses import replace

import pytest

from hive import connect
from hive.errors import ConfigError, HiveError, NotPermitted
from hive.federation.requests import GRANT
from hive.federation.rights import CoOwnership
from hive.node.projects.repositories import repository_of
from tests.support.cli.shell import Laptop
from tests.support.hosts.repositories import repository

pytestmark = pytest.mark.integration


@pytest.fixture
def clone(tmp_path):
    def make(path, origin=""):
        folder = repository(tmp_path / path, origin and f"https://example.org/{origin}")
        return {"repository": repository_of(str(folder))._asdict()}

    return make


def write_released_file(home, **projects):
    (home / "mcp").mkdir(exist_ok=True)
    rows = {
        name: [[name, "/gone/.git", each["repository"]["released_origin"]]]
        for name, each in projects.items()
    }
    (home / "mcp/projects.json").write_text(json.dumps(rows))


async def upgrade_with(world, node, **projects):
    await world.stop(node)
    write_released_file(world.machines[node].home.path, **projects)
    await world.restart(node)
    await world.settle()


async def namespace(world, node, clone):
    return (await world.call(node, "project", **clone))["namespace"]


def test_a_second_machine_shares_and_stops_with_the_first_and_namesakes_stay_out(in_world, clone):
    api, same = clone("a/api", "bell/api"), clone("b/work", "bell/api")
    others = clone("b/api", "another/api"), clone("c/api")

    @in_world
    async def scenario(world):
        await upgrade_with(world, "acme-1", api=api)
        await world.call("acme-1", "remember", text="make ship", namespace="acme/api")
        assert await namespace(world, "acme-1", api) == "acme/api"
        shared = (await world.call("acme-1", "project_invite", name="bell", **api))["namespace"]
        await world.settle()
        assert (await world.call("bell-1", "list", prefix="acme"))["memories"]
        # Release 0.5 gave the unrelated repository on this machine the same name.
        await upgrade_with(world, "acme-2", api=others[0])
        assert await namespace(world, "acme-2", same) == shared
        for other in others:
            assert await namespace(world, "acme-2", other) not in ("acme/api", shared)

        await world.call("bell-1", "project_bind", namespace=shared, **api)
        await world.jump(days=50)  # every record is renewed, and keeps the new namespace
        await world.settle()
        await world.call("bell-1", "remember", text="make test", namespace=shared)

        private = (await world.call("acme-1", "project_unshare", **api))["namespace"]
        await world.settle()
        assert await namespace(world, "acme-2", same) == private == "acme/api"
        await world.call("acme-1", "forget_matching", prefix="acme/hive.projects")
        await world.settle()
        assert await namespace(world, "acme-2", same) == private


def test_neither_an_agent_nor_a_stranger_can_start_sharing(in_world, clone):
    api = clone("api", "bell/api")

    @in_world
    async def scenario(world):
        await world.call("acme-1", "agent_issue", name="codex")
        with pytest.raises(NotPermitted, match="operator"):
            await world.call("acme-1", "project_bind", "codex", namespace="commons/api", **api)
        with pytest.raises(NotPermitted, match="operator"):
            await world.call(
                "acme-1", "remember", "codex", text="{}", namespace="acme/hive.projects"
            )
        ledger = world.node("acme-1").identity.org_requests.ledger
        with pytest.raises(ConfigError, match="does not own"):
            await ledger.open(
                replace(ledger.draft(GRANT, "acme"), card=CoOwnership("bell").to_body())
            )


def test_projects_are_in_backups_and_a_damaged_file_loses_nothing(tmp_path, clone):
    laptop, api = Laptop(tmp_path / "home"), clone("api", "bell/api")
    laptop.ask("init")
    write_released_file(laptop.home)
    (laptop.home / "mcp/projects.json").write_text("[1")
    with connect(laptop.home) as client, pytest.raises(ConfigError, match="is damaged"):
        client.call("project", **api)
    write_released_file(laptop.home, billing=api, second=api)
    laptop.ask("backup", str(tmp_path / "backup"))
    for lost in ("store", "mcp"):
        shutil.rmtree(laptop.home / lost)
    laptop.ask("restore", str(tmp_path / "backup"))
    with connect(laptop.home) as client:
        for name in ("billing", "second", "unrelated"):
            client.remember(name, namespace=f"home/{name}")
        found = client.call("context", project=client.call("project", **api)["name"])["memories"]
    assert {each["text"] for each in found} == {"billing", "second"}


def test_stopping_cancels_the_invite_to_the_namespace_that_it_returns_to(in_world, clone):
    api = clone("api", "bell/api")

    @in_world
    async def scenario(world):
        # Two people invite each other, and only one of the invites is used.
        unused = await world.call("bell-1", "project_invite", name="acme", **api)
        await world.call("acme-1", "project_invite", name="bell", **api)
        await world.settle()
        shared = await namespace(world, "acme-1", api)
        await world.call("bell-1", "project_bind", namespace=shared, **api)
        private = (await world.call("bell-1", "project_unshare", **api))["namespace"]
        await world.call("bell-1", "remember", text="zqprivate", namespace=private)
        with suppress(HiveError):
            await world.call(
                "acme-1", "org_approve", name="acme", fingerprint=unused["fingerprint"]
            )
        await world.settle()
        assert not world.files_containing("acme-1", "zqprivate")
        assert not (await world.call("bell-1", "project_status", **api))["invited"]


def test_an_erasure_removes_unused_projects_and_reports_the_others(in_world, clone):
    unused, used, off = (clone(f"zqanna-{each}") for each in ("unused", "used", "off"))

    async def scenario(world):
        async def erase(**options):
            done = await world.call("acme-1", "subject_erase", term="zqanna", **options)
            return [each for each in done.get("warnings", ()) if "list of projects" in each]

        await namespace(world, "acme-1", unused)
        place = await namespace(world, "acme-1", used)
        await world.call("acme-1", "remember", text="make ship", namespace=place)
        await world.call("acme-1", "project_switch", is_off=True, **off)
        assert len(await erase(dry_run=True)) == 2
        assert not await erase(prefix="commons")
        assert len(world.node("acme-1").projects.entries) == 3
        await erase()
        assert not world.files_containing("acme-1", "zqanna-unused")
        assert await namespace(world, "acme-1", used) == place
        assert (await world.call("acme-1", "project", **off))["is_off"]

    in_world(scenario, names=("acme-1",))


def test_the_records_about_projects_are_memories_only_for_a_caller_who_names_them(in_world, clone):
    api = clone("a/api", "bell/api")
    records = "acme/hive.projects"

    @in_world
    async def scenario(world):
        async def result(operation, **arguments):
            return await world.call("acme-1", operation, **arguments)

        await result("remember", text="make ship", namespace="acme")
        await result("project_invite", name="bell", **api)
        await world.settle()
        named = (await result("list", prefix=records))["memories"]
        assert named
        for prefix in ("", "acme"):
            for operation, arguments in (
                ("list", {"prefix": prefix}),
                ("taxonomy", {"prefix": prefix}),
                ("context", {"prefix": prefix}),
                ("search", {"prefix": prefix, "text": "api"}),
                ("changes", {"prefix": prefix, "from_start": True}),
                ("log", {"namespace": prefix}),
                ("dashboard_namespaces", {"prefix": prefix}),
            ):
                assert records not in str(await result(operation, **arguments)), operation
        assert records not in (await result("bundle", namespace="acme"))["below"]
        forgotten = await result("forget_matching", prefix="acme")
        assert [target["text"] for target in forgotten["targets"]] == ["make ship"]
        assert records not in str(forgotten)
        assert (await result("list", prefix=records))["memories"] == named
        assert (await result("get", id=named[0]["id"]))["namespace"] == records
