"""Moves the tokens of `tokens.json` into the table `tokens.sqlite`."""

from __future__ import annotations

import json
import os
from typing import TYPE_CHECKING, Final, get_type_hints

from hive.custody.keyfile import remove_durably
from hive.errors import StoreError
from hive.node.concurrency.sqlite_file import sqlite_fault
from hive.node.credentials.tokens import StoredToken

if TYPE_CHECKING:
    from hive.node.assembly.parts import NodeParts

FILE: Final = "tokens.json"


async def run(node: NodeParts) -> None:
    """A repeat revives no token, because the table refuses those that it has revoked."""
    file = node.home.path / FILE
    try:
        rows = json.loads(file.read_bytes())
        _require_tokens(rows)
        node.tokens.add_now(rows)
        if os.access(node.home.path, os.W_OK):
            remove_durably(file)
    except FileNotFoundError:
        pass
    except OSError as error:
        raise sqlite_fault(error, file, "") from None
    except ValueError, OverflowError, RecursionError:
        raise StoreError(
            f"the node's {FILE} is damaged", hint="delete it and create the tokens again"
        ) from None


def _require_tokens(untrusted: object) -> None:
    types = get_type_hints(StoredToken)
    if not isinstance(untrusted, list) or not all(
        isinstance(row, dict) and {name: type(value) for name, value in row.items()} == types
        for row in untrusted
    ):
        raise ValueError("a list of tokens was expected")
