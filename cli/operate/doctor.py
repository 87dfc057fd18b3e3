"""`hive doctor`."""

from __future__ import annotations

from typing import TYPE_CHECKING

import click

from ..common import builds
from ..common.command import command
from ..common.output import REFUSED, plain, unbroken
from ..common.session import Session

if TYPE_CHECKING:
    from hive.node.reporting.findings import Finding


@command("doctor", example="hive doctor || echo 'this node refuses writes'")
def doctor(session: Session) -> None:
    """Diagnose this node and show the cause and remedy of each problem.

    The report explains every reason for an ingress refusal on this node. The exit code is 3 if the
    default agent cannot write to the default namespace now, or the store is inconsistent.
    """
    found = session.call("doctor")
    if session.is_node_running() and builds.outdated(session.home):
        found["findings"].append(_restart_finding())
    session.emit(found, "\n\n".join(_shown(finding) for finding in found["findings"]))
    for advice in found.get("advice", ()):
        session.say(f"Advice: {advice}")
    if paths := found.get("paths"):
        counts = ", ".join(f"{count} by {path}" for path, count in paths.items())
        session.say(f"Peers reached: {counts}.")
    if any("reads" in finding.get("stops", ()) for finding in found["findings"]):
        session.say("This node is not ready for reads.")
    if found["refuses_writes"]:
        session.say("This node refuses writes.")
    if any(each["severity"] == "error" for each in found["findings"]):
        click.get_current_context().exit(REFUSED)
    if not found["findings"]:
        session.say("No problems found; this node accepts writes.")


def _restart_finding() -> Finding:
    from hive.node.reporting.findings import Code

    return Code.RESTART_NEEDED.finding(
        cause="The node runs another release of hive than this command.",
        remedy="Restart it: `hive down`, then `hive up --detach`, or restart its service.",
    )


def _shown(finding: Finding) -> str:
    step = finding.get("step")
    place = f", step {step}" if step not in (None, "", -1) else ""
    detail = f" ({unbroken(str(finding['detail']))})" if finding.get("detail") else ""
    return plain(
        f"{finding['severity']}: {finding['code']}{place}{detail}\n"
        f"  cause:  {finding['cause']}\n  remedy: {finding['remedy']}"
    )
