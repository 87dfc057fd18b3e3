"""Code that reads or serialises a stored body around the read gate must be listed here.

To send a delta to another node, use `HiddenDeltas.as_shown`. The scan leaves out `hive/api`,
because `tests/api/test_stored_text.py` runs every operation and checks its answers.
"""

import ast
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
DECODERS = {
    "hive.node.presentation.views": {
        *("body_of", "content_in", "text_of", "content_digests", "log_view", "held_view"),
        "stored_body",
    },
    "hive.memory.deltas.bodies": {"parse_body_untrusted"},
    "hive.graph.storage.deltas": {"intact_body"},
    "hive.memory.proofs.bundle": {"write_bundle"},
}
VIEWS = "|".join(DECODERS["hive.node.presentation.views"])
RAW_USE = re.compile(
    rf"([dD]elta|original)\w*\.to_bytes$|\bmemories\.content$|\.copy_to$"
    rf"|^run\.envelope$|^views\.({VIEWS})$"
)
GATE = {
    "hive/node/presentation/views.py",
    "hive/node/facades/retention.py",
    "hive/node/facades/rendering.py",
}
PASSING = {
    "hive/node/coordination/table.py": "as_of_now",
    "hive/node/memories/recall.py": "recall_check",
    "hive/node/pool/source.py": "as_of_now",
    "hive/protocol/durability/collecting.py": "as_shown",
    "hive/protocol/reach/holder.py": "core.hidden",
    "hive/protocol/recovery/branches.py": "as_shown",
    "hive/store/backups/backup.py": "withhold",
    "hive/store/postgres/mirror.py": "_shown",
}
"""Modules that handle a delta themselves, and the call through which they pass the gate first."""
EXEMPTIONS = {
    "It is below the gate: it defines, checks or stores deltas, and has no caller to answer.": [
        *(
            "hive/memory/",
            "hive/store/cut_off.py",
            "hive/store/lmdb/blocks.py",
            "hive/store/lmdb/folded_forgets.py",
            "hive/store/lmdb/packs.py",
            "hive/protocol/ingress/",
        ),
        *("hive/protocol/persistence/", "hive/protocol/erasure/deadlines.py"),
        "hive/node/presentation/memory_cache.py",
    ],
    "It builds an index. Queries leave out the hidden ids, and the gate checks their answers.": [
        *("hive/graph/", "hive/search/entries.py", "hive/privacy/table.py"),
    ],
    "It gets only deltas that have passed `as_shown`.": [
        "hive/protocol/reconciliation/parcel.py",
    ],
    "It selects what to erase, which must include hidden text. Reports go through `render`.": [
        "hive/node/erasure/matching.py",
        "hive/node/erasure/split_items.py",
        "hive/protocol/erasure/by_content.py",
    ],
    "It composes a write from a version that the life cycle calls current, so it is not hidden.": [
        "hive/node/projects/copies.py",
        "hive/node/projects/markers.py",
        "hive/node/projects/planning.py",
        "hive/node/projects/relocator.py",
        "hive/node/projects/unbound.py",
        "hive/node/projects/writer.py",
    ],
    "It copies entries into a new log, after a step that leaves out the hidden ones.": [
        "hive/moving/",
    ],
    "It keeps only a key, a digest or a mark, and shows no text.": [
        "hive/node/coordination/key_order.py",
        "hive/node/projects/private_imports.py",
        *("hive/node/captures/capture_history.py", "hive/node/migrations/step8_capture_marks.py"),
    ],
    "It reads forgets, read logs or hive's own messages, and no memory's text.": [
        "hive/node/erasure/withdrawals.py",
        *("hive/node/coordination/displaced.py", "hive/protocol/erasure/forget_exchange.py"),
        "hive/node/projects/projects.py",
    ],
    "It passes deltas to this node's own ingress, so they do not leave.": [
        *("hive/protocol/recovery/replay.py", "hive/protocol/policy/watermark_review.py"),
    ],
    "It reads drafts, which are in no log. Their readers check what they build on.": [
        *("hive/protocol/policy/held_writes.py", "hive/protocol/policy/queued_writes.py"),
    ],
    "It forwards a new write from memory. Its receivers get the forget too, and hide it.": [
        *("hive/protocol/replication.py", "hive/node/pool/staging.py"),
    ],
    "It hands over what may be the only copy, which a forget that proves invalid must not cost.": [
        "hive/protocol/policy/handover.py",
    ],
    "It reads a file or an answer that has already left a node, or deltas that it made itself.": [
        *("hive/client/signing/", "hive/importers/earlier/restoring.py", "cli/demo/intruder.py"),
    ],
}
"""By reason, the modules and packages that read bodies around the gate."""


def reads_bodies(source):
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.ImportFrom):
            if DECODERS.get(node.module, set()) & {name.name for name in node.names}:
                return True
        elif isinstance(node, ast.Attribute) and RAW_USE.search(ast.unparse(node)):
            return True
        elif isinstance(node, ast.Call) and getattr(node.func, "id", "") == "Deltas":
            return True  # the frame that carries deltas to a peer
    return False


@pytest.fixture(scope="module")
def readers():
    words = re.compile(
        "|".join(
            ["to_bytes|memories.content|copy_to|Deltas|envelope", *set().union(*DECODERS.values())]
        )
    )
    files = (file for folder in ("hive", "cli") for file in (ROOT / folder).rglob("*.py"))
    sources = {str(file.relative_to(ROOT)): file.read_text() for file in files}
    return {
        path: text
        for path, text in sources.items()
        if not path.startswith("hive/api/") and words.search(text) and reads_bodies(text)
    }


@pytest.mark.parametrize(
    "source",
    [
        "from hive.node.presentation.views import text_of as text",
        "from hive.memory.deltas.bodies import parse_body_untrusted",
        "views.content_in(held.delta)",
        "map(views.body_of, deltas)",
        "send(held.delta.to_bytes())",
        "map(Delta.to_bytes, deltas)",
        "node.indexer.memories.content(held)",
        "node.store.copy_to(folder)",
        "send(peer, Deltas(envelopes))",
    ],
)
def test_the_scan_finds_a_way_around_the_gate(source):
    assert reads_bodies(source)


def test_every_reader_of_bodies_passes_the_gate_or_has_a_reason(readers):
    exempt = tuple(path for paths in EXEMPTIONS.values() for path in paths)
    listed = {*GATE, *PASSING}
    assert [x for x in readers if x not in listed and not x.startswith(exempt)] == [], __doc__
    assert [path for path, call in PASSING.items() if call not in readers.get(path, "")] == []
    assert [x for x in exempt if not any(path.startswith(x) for path in readers)] == []
