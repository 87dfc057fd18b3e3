"""A memory and a link that only another node keeps, through the CLI, Python, HTTP and MCP."""

import anyio

from hive import connect
from tests.server.mcp.test_mcp import over_http, use
from tests.support.cli.shell import done
from tests.support.node.node_world import eventually, found
from tests.support.node.server_world import serving


def test_federated_queries_work_on_every_interface(tmp_path):
    realm = found(tmp_path, ("acme", "bell"), threshold=1)
    with (
        serving(realm.member("acme").path) as holder,
        serving(realm.member("bell").path, interest=("bell",)) as asker,
    ):
        eventually(lambda: asker.living.node.peer.core.connected, "a stream")
        memory = holder.operator.remember("an otter", namespace="commons/a")["id"]
        link = holder.operator.link(subject="A", relation="to", object="B", namespace="commons/a")
        far = {"reach": "federation", "timeout_s": 25}

        async def by_mcp():
            async with over_http(asker) as client:
                linked = await use(client, "kg_query", entity="A", **far)
                return await use(client, "recall", context="otter", **far), linked

        with connect(asker.url, token=asker.token) as http:
            clients = asker.operator, http
            answers = [(x.recall("otter", **far), x.kg_query(entity="A", **far)) for x in clients]
        for recalled, linked in (*answers, anyio.run(by_mcp)):
            assert (recalled["hits"][0]["id"], linked["links"][0]["id"]) == (memory, link["id"])
            assert recalled["reach"]["complete"]
            assert linked["reach"]["holders"][0]["node"] == "acme-1"
        for line, id in (("recall otter", memory), ("kg query A", link["id"])):
            assert id[:8] not in done(f"{line} --home {asker.home}").stdout
            result = done(f"{line} --home {asker.home} --reach federation --timeout 25")
            assert id[:8] in result.stdout
            assert "about commons: answered" in result.stderr
            late = done(f"{line} --home {asker.home} --reach federation --timeout 0")
            assert "Incomplete: commons/*: timed out" in late.stderr
