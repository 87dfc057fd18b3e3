"""Writes the import history of release 0.8, which the product only reads."""

import json
from contextlib import contextmanager
from unittest.mock import patch

from hive.importers.digests import link_mark
from hive.importers.earlier import Marks, MarksAdoption
from hive.importers.earlier.marks import ASKED, TAKEN, Manifest, key_of, marks_of
from hive.importers.hashed_paths import PathFinder, suffixes_of
from hive.importers.rows.change import Change
from hive.importers.rows.history import History
from hive.store.import_history import HASHED_MANIFEST, hash_name, marks_file


def ask(marks, digests):
    marks._append(ASKED, digests)


def take(marks, digests):
    digests = list(digests)
    marks._append(TAKEN, digests)
    marks.taken.update(digests)


def record(marks, manifest):
    marks._save(HASHED_MANIFEST, [manifest.hashed()])


@contextmanager
def as_release_8():
    """An import leaves marks, and nothing in the node's history."""

    def finish(adoption):
        marks, where = adoption._marks, adoption._where
        for document in (change.document for change in adoption._changes.all):
            take(marks, (link_mark(where, fact) for fact in document.links))
        for document in (change.document for change in adoption._changes.texts):
            take(marks, (mark for item in document.items for mark in marks_of(where, item)))
            keys = [key_of(where, item) for item in document.items]
            record(marks, Manifest(where, document.location, [document.name], keys))

    with (
        patch.object(History, "save", lambda history, paced=False: None),
        patch.object(Change, "to_store", lambda change, row: row.item),
        patch.object(MarksAdoption, "finish", finish),
    ):
        yield


def rewrite_as_release_5(home):
    """With the plain paths and names of the files."""
    with Marks(path := marks_file(home)) as marks:
        lines = [f"= {digest}\n" for digest in marks.taken]
        for manifest in marks.hashed_manifests.values():
            file = PathFinder().find(manifest.path)
            plain = {hash_name(name): name for name in suffixes_of(file)}
            names = [plain[name] for name in manifest.names]
            lines.append(f"@ {json.dumps(manifest._replace(path=file, names=names))}\n")
    path.write_text("".join(lines) + '@ ["torn", "/Schmidt')
