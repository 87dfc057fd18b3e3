"""Records the personal namespaces that a person's machines had before they became standbys."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Final

from hive.protocol.ports import PutMeta, StoreReader, noted

FORMER_TREES_META: Final = "former-trees"


def former_trees(reader: StoreReader) -> list[str]:
    return noted(reader, FORMER_TREES_META, parse_trees) or []


def add_former_trees(reader: StoreReader, trees: Iterable[str]) -> PutMeta:
    return PutMeta(FORMER_TREES_META, encode_trees([*former_trees(reader), *trees]))


def encode_trees(trees: Iterable[str]) -> bytes:
    return json.dumps(sorted(set(trees))).encode()


def parse_trees(untrusted: bytes) -> list[str]:
    trees = json.loads(untrusted)
    if not (isinstance(trees, list) and all(isinstance(tree, str) and tree for tree in trees)):
        raise ValueError("a list of namespaces was expected")
    return trees
