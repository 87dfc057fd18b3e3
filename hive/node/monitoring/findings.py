"""Builds findings.

A finding has a `code`, an ingress `step`, a `severity`, a `cause`, a `remedy` and a `detail`. One
that makes the node not ready also has `stops`, the kinds of calls that should go elsewhere.
"""

from __future__ import annotations

from typing import Final

from hive.node.presentation.views import View
from hive.protocol.refusals import Reason

READS: Final = "reads"
WRITES: Final = "writes"


def from_reason(severity: str, reason: Reason, detail: str) -> View:
    """The finding for an ingress refusal."""
    found = warning(reason.code, reason.cause, reason.remedy, detail)
    return {**found, "step": reason.step, "severity": severity}


def warning(code: str, cause: str, remedy: str, detail: str = "") -> View:
    """A warning that belongs to no ingress step."""
    texts = {"cause": cause, "remedy": remedy, "detail": detail}
    return {"code": code, "step": -1, "severity": "warning", **texts}


def stopping(finding: View, *calls: str) -> View:
    """Marks a finding as the reason why `READS` or `WRITES` fail on this node."""
    return {**finding, "stops": [*finding.get("stops", ()), *calls]}


def sentence(hint: str) -> str:
    """An error's hint as a remedy."""
    return f"{hint[:1].upper()}{hint[1:]}."
