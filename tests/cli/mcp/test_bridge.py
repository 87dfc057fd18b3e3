"""`hive mcp --project` with a folder that names no project, as Cursor may start it."""

import json

import anyio
import pytest
import trio
from mcp import Client, StdioServerParameters, types

from cli.mcp.bridge import NO_PROJECT_WARNING, _workspace
from hive.server.mcp.catalogue import recorded
from hive.server.mcp.server import Toolbox
from tests.support.node.server_world import HIVE


def use(served, folder, roots, tool, profile="lean", **arguments):
    async def backend(_, name, given):
        return served.operator.call(name, **given), org

    org = served.operator.capabilities()["org_id"]
    workspace = _workspace(str(folder))
    box = Toolbox(backend, profile, None, lambda _: "", recorded(), workspace)
    return trio.run(box.call, None, box.tools[f"memory_{tool}"], arguments, list(map(str, roots)))


@pytest.mark.parametrize("profile", ["lean", "core"])
def test_every_result_says_that_the_project_is_the_home_folder(served, user, profile):
    (link := user.with_name("link")).symlink_to(user)
    for folder, roots in ((user, []), (link, [user]), (user, ["/absent", "/a\0"])):
        stored = json.loads(use(served, folder, roots, "store", profile, content="a note").text)
        assert (stored["namespace"], stored["warnings"]) == ("home", [NO_PROJECT_WARNING])
    assert NO_PROJECT_WARNING in use(served, user, [], "list", profile).text
    assert NO_PROJECT_WARNING in use(served, user, [], "get", profile, id="abcdef").text


def test_roots_replace_only_a_folder_that_names_no_project(served, project, user, monkeypatch):
    def stored(folder, *roots):
        result = json.loads(use(served, folder, roots, "store", content="a note").text)
        return result["namespace"], "warnings" in result

    (downloads := user / "downloads").mkdir()
    monkeypatch.chdir("/")
    assert stored(user, "/absent", project.folder, downloads) == (project.namespace, False)
    assert stored(user, downloads, project.folder) == (project.namespace, False)
    assert stored("${workspaceFolder}", project.folder) == (project.namespace, False)
    assert stored("${workspaceFolder}") == ("home", True)
    assert stored(user, downloads) == stored(downloads, project.folder) == ("home", False)
    assert stored(project.folder, downloads) == (project.namespace, False)


def test_a_root_in_which_hive_is_off_stops_the_tools(served, project, user, monkeypatch):
    monkeypatch.chdir(project.folder)
    assert project.type("mcp", "off").exit_code == 0
    assert "turned off" in use(served, user, [project.folder], "store", content="a note").text


@pytest.mark.filterwarnings("ignore:.*roots capability is deprecated")
@pytest.mark.parametrize("mode", ["legacy", "auto"])
def test_each_call_follows_the_roots_of_the_official_client(served, project, user, mode):
    async def list_roots(_):
        return types.ListRootsResult(roots=[types.Root(uri=each.as_uri()) for each in folders])

    async def store(client, **options):
        result = await client.call_tool("memory_store", {"content": "a note"}, **options)
        return result.structured_content["namespace"], result.structured_content.get("warnings")

    async def main():
        words = [*HIVE[1:], "mcp", "--home", str(served.home), "--project", str(user)]
        server = StdioServerParameters(command=HIVE[0], args=words, env={"HOME": str(user)})
        async with Client(server, mode=mode, list_roots_callback=list_roots) as client:
            assert (await store(client))[0] == project.namespace
            through_sdk = {"io.modelcontextprotocol/unknown": 1}
            assert (await store(client, meta=through_sdk))[0] == project.namespace
            folders.clear()
            assert await store(client) == ("home", [NO_PROJECT_WARNING])

    folders = [project.folder]
    anyio.run(main)
