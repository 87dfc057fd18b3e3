"""Agents of two organisations share a finding over MCP, each through its own node.

Run it: python examples/share_over_mcp.py
"""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import anyio
from local_federation import federation
from mcp import Client, StdioServerParameters

FINDING = "Seals from batch 4471 crack below -10 °C."


def agent_of(home: Path) -> Client:
    """Starts `hive mcp`, as an MCP host does."""
    arguments = ["-P", "-m", "hive.cli", "mcp", "--home", str(home)]
    return Client(StdioServerParameters(command=sys.executable, args=arguments))


async def use(agent: Client, tool: str, **arguments: Any) -> Any:
    """Calls a tool that is expected to succeed."""
    result = await agent.call_tool(tool, arguments)
    assert not result.is_error, result.content
    return result.structured_content


async def share(acme_home: Path, bell_home: Path) -> None:
    """bell gets acme's shared finding, but not its private note, and cannot delete the finding."""
    async with agent_of(acme_home) as acme, agent_of(bell_home) as bell:
        await use(acme, "memory_store", content="We pay 4 EUR for seals.", namespace="acme/prices")
        made = await use(acme, "memory_store", content=FINDING, namespace="commons/safety")
        with anyio.fail_after(60):
            while True:
                recalled = await use(bell, "memory_recall", context="problems with seals")
                if recalled["hits"]:
                    break
                await anyio.sleep(0.1)
        (hit,) = recalled["hits"]
        assert (hit["id"], hit["org_name"], hit["untrusted"]) == (made["id"], "acme", True)
        print(f"bell recalls: {hit['text']} (by {hit['author_name']} of {hit['org_name']})")
        print(recalled["warning"])

        refused = await bell.call_tool("memory_delete", {"id": hit["id"]})
        assert refused.is_error
        print(f"bell tries to delete it: {refused.content[0].text}")


def main() -> None:
    with federation("acme", "bell") as (acme, bell):
        anyio.run(share, acme.home, bell.home)


if __name__ == "__main__":
    main()
