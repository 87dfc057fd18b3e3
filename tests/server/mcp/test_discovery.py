"""A host of MCP 2026-07-28 probes with `server/discover`, and may then fall back to a handshake."""

import json
import os
import subprocess

from hive.server.mcp import discovery
from tests.server.mcp.test_arguments import line
from tests.support.node.server_world import HIVE

CLIENT = {"name": "host", "version": "1"}


def meta(version="2026-07-28"):
    fields = {"protocolVersion": version, "clientInfo": CLIENT, "clientCapabilities": {}}
    return {f"io.modelcontextprotocol/{name}": value for name, value in fields.items()}


def exchange(served, *lines):
    """The responses by id, and whether the server imported the SDK."""
    command = [HIVE[0], "-X", "importtime", *HIVE[1:], "mcp", "--url", served.url]
    done = subprocess.run(
        command,
        input="".join(lines),
        env=os.environ | {"HIVE_TOKEN": served.token},
        capture_output=True,
        text=True,
        timeout=120,
        check=True,
    )
    responses = {each.pop("id"): each for each in map(json.loads, done.stdout.splitlines())}
    return responses, " mcp\n" in done.stderr


def test_a_probe_loads_no_sdk_and_the_handshake_still_works_after_it(served):
    responses, has_sdk = exchange(
        served,
        line(1, "server/discover", _meta=meta()),
        line(2, "server/discover", _meta=meta("2099-01-01")),
        line(3, "server/discover"),
        line(4, "tools/list", _meta=meta()),
        line(5, "initialize", protocolVersion="2025-11-25", capabilities={}, clientInfo=CLIENT),
        line(0, "notifications/initialized"),
        line(6, "tools/list"),
        line(7, "tools/call", name="memory_list"),
    )
    assert not has_sdk
    assert responses[1]["result"]["supportedVersions"] == ["2026-07-28"]
    assert responses[2]["error"]["code"] == discovery.UNSUPPORTED_VERSION
    assert responses[3]["error"]["code"] == discovery.INVALID_PARAMS
    assert responses[4]["result"]["tools"] == responses[6]["result"]["tools"]
    assert responses[7]["result"]["isError"] is False


def test_the_answers_equal_the_sdks(served):
    requests = [("server/discover", meta()), ("tools/list", meta())]
    requests.append(("server/discover", meta("2099-01-01")))
    responses, has_sdk = exchange(
        served,
        *(line(id, method, _meta=sent) for id, (method, sent) in enumerate(requests, 1)),
        line(9, "tools/call", name="memory_list", _meta=meta()),
        *(line(id, method, _meta=sent) for id, (method, sent) in enumerate(requests, 11)),
    )
    assert has_sdk
    assert responses[9]["result"]["isError"] is False
    assert [responses[id] for id in (1, 2, 3)] == [responses[id] for id in (11, 12, 13)]
