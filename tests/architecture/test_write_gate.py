"""No code stores a delta without asking whether its project is still shared there."""

import re
from pathlib import Path

import hive
from tests.support.architecture.source_tree import python_files

SUBMITS = re.compile(r"\b(?:Author|ReleaseWrite|Import)\(|\(call, \w+, Import\)")
ASKS = re.compile(r"\b(?:require_admissible|require_open|may_import)\b")
EXEMPT = {
    "api/admin/repair.py": "it replaces damaged deltas; `recover` takes the missing ones",
    "api/coordination/ordered_keys.py": "it prepares a sample, and stores nothing",
    "node/erasure/forget_repeater.py": "it writes only forgets",
    "node/pool/fetcher.py": "the pool's primary has admitted them",
    "node/pool/staging.py": "the pool's primary has admitted them",
    "node/projects/markers.py": "it writes only forgets",
}


def test_whatever_submits_a_write_passes_the_gate():
    root = Path(hive.__file__).parent
    sources = {
        path.relative_to(root).as_posix(): path.read_text("utf-8")
        for layer in ("api", "importers", "moving", "node", "server")
        for path in python_files(root / layer)
    }
    around = {
        name for name, text in sources.items() if SUBMITS.search(text) and not ASKS.search(text)
    }
    assert around == EXEMPT.keys()
