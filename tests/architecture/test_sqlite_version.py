"""hive's SQL uses nothing that SQLite added after 3.34, the oldest version that it supports."""

import ast
import re
from pathlib import Path

from hive.node.concurrency.sqlite_file import SQLITE_VERSION_MIN
from tests.support.architecture.source_tree import python_files

SOURCE = Path(__file__).parents[2] / "hive"
IS_SQL = re.compile(r"\b(SELECT|INSERT|UPDATE|DELETE|CREATE|ALTER|PRAGMA|WHERE|JOIN|ORDER BY)\b")
FUNCTIONS = (
    "ceil|ceiling|floor|trunc|pow|power|sqrt|exp|ln|log|log2|log10|mod|pi|sign|unixepoch|timediff|"
    "format|unhex|octet_length|concat|concat_ws|string_agg|if|unistr|jsonb\\w*|json_pretty|"
    "json_error_position"
)
NEWER = re.compile(
    r"\b(MATERIALIZED|RETURNING|DROP COLUMN|STRICT|(RIGHT|FULL)( OUTER)? JOIN|DISTINCT FROM)\b"
    rf"|->|\btable_list\b|ON CONFLICT DO UPDATE|(?<![\w.])({FUNCTIONS})\("
)


def test_no_statement_needs_a_later_version():
    assert SQLITE_VERSION_MIN == (3, 34)
    texts = {path: path.read_text() for path in python_files(SOURCE)}
    found = [
        (path.name, node.lineno, newer[0])
        for path, text in texts.items()
        if "postgres" not in str(path.relative_to(SOURCE)) and IS_SQL.search(text)
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.Constant) and isinstance(node.value, str)
        if (newer := NEWER.search(node.value))
    ]
    assert not found
