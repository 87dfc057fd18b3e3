import runpy
from pathlib import Path

from hive.server.mcp import catalogue


def test_every_read_by_prefix_declares_its_warnings():
    reads = [each for each in catalogue.declarations().values() if each.place == "prefix"]
    assert [each.name for each in reads if "warnings" not in each.result_schema["properties"]] == []


def test_the_generated_tool_catalogue_is_up_to_date():
    generate = runpy.run_path(str(Path(__file__).parents[3] / "docs/generate.py"))
    assert catalogue.FILE.read_text() == generate["tool_catalogue"](), (
        "run `python docs/generate.py`"
    )
