"""The manual's list of the public Python API matches the code."""

import ast
import re
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

import hive
from tests.docs.docs_pages import PAGES, ROOT

SECTION = PAGES[ROOT / "docs/agents/python-api.md"].partition("## Public names")[2]
PUBLIC = [
    (module, name)
    for module, names in re.findall(r"(?m)^\| `([\w.]+)` \| (.*) \|$", SECTION)
    for name in re.findall(r"`(\w+)`", names)
]


def test_listed_names_import():
    for module, name in PUBLIC:
        if module.startswith("hive.client.adapters."):
            # Their frameworks are not installed here; tests/frameworks imports them.
            tree = ast.parse(Path(find_spec(module).origin).read_bytes())
            assert name in {getattr(node, "name", None) for node in tree.body}
        else:
            assert hasattr(import_module(module), name), (module, name)


def test_the_top_level_package_exports_exactly_the_listed_names():
    assert {name for module, name in PUBLIC if module == "hive"} == set(hive.__all__)
