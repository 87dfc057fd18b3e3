"""Claude's memory tool keeps its files in hive. Scripted API responses play the model.

With a running node: python examples/frameworks/anthropic_memory_tool.py [HOME]
To use the real model, replace the client with `Anthropic()`.
"""

import json
import sys
from itertools import count
from pathlib import Path

import httpx2
from anthropic import Anthropic
from hive_client import connect
from hive_client.adapters.anthropic import HiveMemoryTool

PATH = "/memories/pumps.md"
COMMANDS = [
    {"command": "create", "path": PATH, "file_text": "Pump seven is old\n"},
    {"command": "str_replace", "path": PATH, "old_str": "old", "new_str": "new"},
    {"command": "view", "path": PATH},
    {"command": "delete", "path": PATH},
]


steps = count()


def scripted_api(request: httpx2.Request) -> httpx2.Response:
    messages = json.loads(request.content)["messages"]
    if step := next(steps):
        print("the model is told:", messages[-1]["content"][0]["content"])
    block, stop_reason = {"type": "text", "text": "Done."}, "end_turn"
    if step < len(COMMANDS):
        block = {"type": "tool_use", "id": f"use{step}", "name": "memory", "input": COMMANDS[step]}
        stop_reason = "tool_use"
    message = {"id": f"message{step}", "type": "message", "role": "assistant", "model": "scripted"}
    usage = {"input_tokens": 0, "output_tokens": 0}
    return httpx2.Response(
        200, json={**message, "content": [block], "stop_reason": stop_reason, "usage": usage}
    )


claude = Anthropic(
    api_key="unused", http_client=httpx2.Client(transport=httpx2.MockTransport(scripted_api))
)
with connect(sys.argv[1] if sys.argv[1:] else Path.home() / ".hive") as hive:
    claude.beta.messages.tool_runner(
        model="scripted",
        max_tokens=1_024,
        max_iterations=10,
        messages=[{"role": "user", "content": "Keep notes on the pumps"}],
        tools=[HiveMemoryTool(hive, scope_id="ann@example.org")],
    ).until_done()
