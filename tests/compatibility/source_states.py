"""Has a release leave import histories, and a search index with segments.

The home `ann` has run IMPORTS, and then erased ERASED. In release 0.9, notes without `--source`
left marks, and the other files a history of rows. Release 0.10 keeps one history for all files.
The namespace LARGE is indexed in several segments.
"""

from pathlib import Path
from unittest.mock import patch

from hive.client.client import connect
from tests.compatibility.project_states import texts
from tests.compatibility.walkthrough import hive

ERASED = "Anna Schmidt"
NOTES = f"# Gate\n\nThe north gate closes at nine.\n\n{ERASED} owes money.\n\nUse tabs.\n"
TABLE = f"id,text\n0969,The pump is blue\n0970,{ERASED} ordered it\n0971,The valve is red\n"
FILES = {
    "notes/gate.md": NOTES,
    "named/gate.md": NOTES,
    "parts.csv": TABLE,
    "named.csv": TABLE,
    "links.csv": f"subject,relation,object\nPump,made_by,Acme\n{ERASED},works_at,Acme\n",
}
IMPORTS = (
    "import notes -n home/notes",
    "import named --source handbook -n home/handbook",
    "import parts.csv -n home/parts",
    "import named.csv --source stock -n home/stock",
    "kg import links.csv --source makers -n home/makers",
)
LARGE = "home/large"
QUERIES = ("pump 17 leaks", "valve 90", "which boiler was painted?")


def hits(client):
    return {
        query: [hit["id"] for hit in client.recall(query, prefix=LARGE)["hits"]]
        for query in QUERIES
    }


def _fill_segments():
    with patch("hive.search.storage.segments.columns.TAIL_ROWS_MAX", 16):
        for part, state in (("pump", "leaks"), ("valve", "sticks"), ("boiler", "was painted")):
            with connect("ann") as client:
                memories = [{"text": f"The {part} {number} {state}"} for number in range(100)]
                client.remember_many(memories, namespace=LARGE)
                hits(client)
        with connect("ann") as client:
            client.forget(hits(client)[QUERIES[0]][:1])
            found = hits(client)
    assert list(Path("ann").rglob("*.segment"))
    return found


def store():
    """Makes the files in the current folder, and returns what the tests compare."""
    hive("init --home ann --listen 127.0.0.1:0")
    for name, content in FILES.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(content)
    for line in IMPORTS:
        hive(f"{line} --home ann")
    hive(f"subject erase '{ERASED}' --yes --home ann")
    return {"hits": _fill_segments(), "memories": texts("ann"), "folder": str(Path.cwd())}
