"""`HiveMemoryTool` accepts and refuses what the SDK's own tool does, and keeps the same files."""

import asyncio
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from random import Random  # noqa: TID251 (seeded)

from anthropic.lib.tools import ToolError
from anthropic.tools.memory import BetaLocalFilesystemMemoryTool
from hive_client import connect
from hive_client.adapters.anthropic import AsyncHiveMemoryTool, HiveMemoryTool

PATHS = [f"/memories/{name}" for name in ("a.md", "A.md", "d/a.md", "d/e/蜂", "../x")]
TEXTS = ["", "one\ntwo", "one one\r\n", "e\u0301\n", "two\n" + "蜂" * 30_000]


def run(tool, **command):
    """What it shows below its first line; None if it refuses."""
    try:
        return tool.call(command).partition("\n")[2]
    except ToolError:
        return None


with connect(sys.argv[1], token=os.environ.get("HIVE_TOKEN")) as hive:
    random, ours = Random(0), HiveMemoryTool(hive)
    theirs = BetaLocalFilesystemMemoryTool(str(Path("reference")))
    for step in range(150):
        path, other = random.sample(PATHS, 2)
        command = random.choice(
            [
                {"command": "create", "path": path, "file_text": random.choice(TEXTS)},
                {"command": "str_replace", "path": path, "old_str": "one", "new_str": "1"},
                {"command": "insert", "path": path, "insert_line": step % 3, "insert_text": "x"},
                {"command": "rename", "old_path": path, "new_path": other},
                {"command": "delete", "path": path},
            ]
        )
        assert (run(ours, **command) is None) == (run(theirs, **command) is None), command
        view = {"command": "view", "path": path, "view_range": random.choice([None, [2, -1]])}
        assert run(ours, **view) == run(theirs, **view), (step, command)
    ours.clear_all_memory()
    run(ours, command="create", path="/memories/d/e/log", file_text="")
    with ThreadPoolExecutor(4) as pool:
        insert = {"command": "insert", "path": "/memories/d/e/log", "insert_line": 0}
        list(pool.map(lambda text: ours.call(insert | {"insert_text": text}), "abcdefgh"))
    run(ours, command="rename", old_path="/memories/d", new_path="/memories/f/")
    listing = asyncio.run(AsyncHiveMemoryTool(hive).call({"command": "view", "path": "/memories"}))
    assert listing.split("\n")[1:] == ["16\t/memories", "16\t/memories/f/", "16\t/memories/f/e/"]
    run(ours, command="delete", path="/memories/f")
    assert not hive.list(namespace="home/anthropic.files")["memories"]
