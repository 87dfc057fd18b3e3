"""Describes verified files: bundles, storage receipts, read logs and erasure certificates."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any, Final

from ..common.output import counted, entries, facts, joined, refusal_cause, unbroken, whose
from ..common.retired_nodes import coverage_gaps
from ..common.times import moment

_Report = Mapping[str, Any]
_Rows = Iterator[tuple[str, object]]
AUTHOR_COUNT_MAX: Final = 10
PROBLEM_COUNT_MAX: Final = 5
"""A bundle from another federation is refused entirely, so only the first problems are shown."""
_VERDICTS: Final = {"void": "not in effect", "missing": "without content"}


def describe_bundle(report: _Report) -> str:
    """The verdict, the totals and the authors."""
    standing = [entry for entry in report["deltas"] if entry["verdict"] != "refused"]
    authors = Counter(whose(entry["author"], entry["org"]) for entry in standing)
    totals = (f"{count:,} {_VERDICTS.get(name, name)}" for name, count in report["totals"].items())
    regions = {entry["namespace"]: entry["residency"] for entry in standing if entry["residency"]}
    rows: list[tuple[str, object]] = [
        ("Entries", joined(totals) or "none"),
        *(("Author", f"{name}: {n:,}") for name, n in authors.most_common(AUTHOR_COUNT_MAX)),
        ("Gaps in the logs", report["gap_count"] or None),
        ("Proven forks", report["fork_count"] or None),
        *(("Residency", f"{name} stays in {joined(kept)}") for name, kept in regions.items()),
    ]
    if lineage := report.get("lineage"):
        state = "broken" if lineage["first_broken"] else "complete"
        rows.append(("Lineage", f"{state}: {entries(lineage['count'])} for {lineage['id'][:12]}"))
    problems = [
        f"the {record['label']} record {record['id'][:12]}: {record['reason'].replace('_', ' ')}"
        for record in report["refused_records"]
    ]
    problems += [
        f"the {entry['kind']} {entry['id'][:12]}: {refusal_cause(entry['reason'])}"
        for entry in report["deltas"]
        if entry["verdict"] == "refused"
    ]
    return _described("The bundle", {**report, "problems": problems}, rows)


def describe_receipts(report: _Report) -> str:
    """The verdict, and where the writes are stored."""
    rows = [("Covers", counted(len(report["ids"]), "write")), *copy_rows(report["durability"])]
    return _described("The acknowledgement", report, rows)


def copy_rows(durability: list[_Report]) -> _Rows:
    """For each namespace, the class that its writes met, and the nodes that store them."""
    for proof in durability:
        yield "Durability", f"{joined(proof['classes'])} in {proof['namespace']}"
        for copy in proof["copies"]:
            place = joined(filter(None, (copy["region"], copy["zone"], copy["backend"])))
            yield "Stored on", f"{whose(copy['node'], copy['org'])} ({place})"


def describe_read_log(report: _Report) -> str:
    """The verdict, and what the file covers."""
    later = "the last" if report["is_last_part"] else "more follow"
    is_whole = report["part"] <= 1 and report["is_last_part"]
    rows = [
        ("Namespace", report["namespace"]),
        ("Exported", f"by {report['exported_by']}, {moment(report['exported_at_ms'])}"),
        ("Part", "" if is_whole else f"{report['part']}; {later}"),
        ("Reads", f"{report['read_count']:,}, from {counted(report['log_count'], 'log')}"),
        ("Pages without content", report["without_body_count"] or None),
    ]
    return _described("The read log", report, rows)


def describe_certificate(report: _Report) -> str:
    """The verdict, and who has confirmed the erasure."""
    rows = list(_erasure_rows(report)) if "issued_by" in report else []
    return "\n".join([_described("The certificate", report, rows), *coverage_gaps(report)])


def _erasure_rows(report: _Report) -> _Rows:
    state = "complete" if report["is_complete"] else "incomplete"
    issuer = whose(report["issued_by"]["name"], report["issued_by"]["org_name"])
    yield "Erasure", f"{state}, for {entries(report['entry_count'])}"
    yield "Case", report["case"]
    yield "Issued", f"by {issuer}, {moment(report['issued_at_ms'])}"
    for node in report["confirmed"]:
        receipts = counted(node["receipt_count"], "receipt")
        yield "Confirmed by", f"{whose(node['name'], node['org_name'])}, with {receipts}"
    for request in report["requests"]:
        yield "Request", f"to {request['to_org']}: {request['state']}"
    yield "Former members", joined(report["former_members"])
    yield "Not erased", report["headers_keep"]


def _described(subject: str, report: _Report, rows: list[tuple[str, object]]) -> str:
    root = "the trusted root" if report["is_root_trusted"] else "its own root"
    verdict = f"verifies against {root}" if report["is_valid"] else "is NOT valid"
    problems = [f"Problem: {unbroken(problem)}" for problem in report["problems"]]
    if (more := len(problems) - PROBLEM_COUNT_MAX) > 0:
        problems[PROBLEM_COUNT_MAX:] = [f"{more:,} more were refused: --json lists them"]
    table = facts([("Federation", report["federation"]), *rows])
    return "\n".join([f"{subject} {verdict}.", table, *problems])
