"""The clients' typed methods: they are current, and a type checker finds wrong calls."""

import re
import runpy
import subprocess
import sys
from pathlib import Path

import pytest
import trio

from hive import AsyncClient, connect
from hive.client import hatch_build
from hive.node.home import initialise

ROOT = Path(__file__).parents[2]

PROGRAM = """\
from typing import assert_type

from hive_client import AsyncClient, Client


def blocking(hive: Client) -> None:
    assert_type(hive.kg_query("Ann", direction="in")["links"][0]["subject"], str)
    assert_type(hive.claim_list()["claims"][0]["fence"], int)
    assert_type(next(hive.links(relation="knows"))["object"], str)
    hive.recal("otters")  # wrong
    hive.kg_query("Ann", direction="sideways")  # wrong
    hive.kg_query("Ann")["lnks"]  # wrong
    hive.link("Ann", "knows", "Bo", valid_form="2020")  # wrong
    hive.log(count="5")  # wrong
    hive.watch("otters", prefx="acme")  # wrong


async def awaiting(hive: AsyncClient) -> None:
    assert_type((await hive.find_paths("Ann", "Bo"))["truncated"], bool)
    async for link in hive.links():
        assert_type(link["subject"], str)
    await hive.recal("otters")  # wrong
    await hive.lineage("abcdef", direction="sideways")  # wrong
"""


def test_the_generated_modules_are_current():
    generated = runpy.run_path(str(ROOT / "docs/client_code.py"))["client_files"]()
    stale = [path.name for path, text in generated.items() if path.read_text("utf-8") != text]
    assert not stale, "run: python docs/generate.py"


@pytest.mark.slow
def test_mypy_finds_wrong_calls_with_only_the_client_package(tmp_path):
    for name, text in hatch_build.sources(ROOT / "hive").items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text, encoding="utf-8")
    (tmp_path / "program.py").write_text(PROGRAM)
    options = ("--strict", "--no-site-packages", "--follow-imports=silent", "--cache-dir=cache")
    done = subprocess.run(
        [sys.executable, "-m", "mypy", *options, "program.py"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
    )
    found = {int(line) for line in re.findall(r"^program\.py:(\d+): error", done.stdout, re.M)}
    wrong = {at for at, line in enumerate(PROGRAM.splitlines(), 1) if line.endswith("# wrong")}
    assert found == wrong, done.stdout + done.stderr


def test_both_clients_iterate_over_every_page_of_links(tmp_path):
    home = tmp_path / "home"
    initialise(home, listen="127.0.0.1:0")
    names = [f"friend {number}" for number in range(7)]
    with connect(home) as hive:
        hive.link_many([{"subject": "Ann", "relation": "knows", "object": each} for each in names])
        hive.link("Ann", "likes", "tea")
        found = [link["object"] for link in hive.links(relation="knows", count=3)]
        assert sorted(found) == names
        assert hive.doctor()["findings"] is not None  # the operator's operations are methods too

    async def iterate():
        async with AsyncClient(home) as hive:
            return [link["object"] async for link in hive.links(relation="knows", count=3)]

    assert trio.run(iterate) == found
