"""The answer to a pattern query in the lean profile: its table, its proofs and what to ask next."""

from __future__ import annotations

from hive.server.mcp.excerpts import Result
from hive.server.mcp.lean_results import LeanView, present, short_id


def match_answer(view: LeanView, result: Result, links: list[Result]) -> Result:
    """`links` are the result's, in their lean form."""
    rows = [[short_id(x) if isinstance(x, str) else x for x in row] for row in result["rows"]]
    is_foreign = False
    for source in result["read_from"] if rows else ():
        is_foreign |= "untrusted" in view.quoting(source, {})
    causes = result.get("incomplete_because", ())
    details = {
        "untrusted": is_foreign,
        "row_count": result["row_count"] if result["row_count"] != len(rows) else None,
        "proofs": [list(map(short_id, ids)) for ids in result.get("proofs", ())],
        "links": links,
        "aliases": [
            view.quoting(x, {"entity": x["entity"], "aliases": x["aliases"], "org": x["org_name"]})
            for x in result.get("aliases", ())
        ],
        "unmatched": present(result.get("unmatched", {})),
        "other_relations": [
            view.quoting(entry, {key: entry.get(key) for key in ("relation", "direction")})
            for entry in result.get("other_relations", ())
        ],
        "suggestions": list(map(view.suggestion, result["suggestions"])),
        "incomplete_because": [x for x in causes if x not in result.get("warnings", ())],
    }
    completeness = {} if result["complete"] else {"complete": False}
    return {"columns": result["columns"], "rows": rows, **completeness, **present(details)}
