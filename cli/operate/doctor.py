"""`hive doctor`."""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click

from hive.custody.folder import MARK

from ..common import builds
from ..common.command import command
from ..common.output import REFUSED, counted, explained, unbroken
from ..common.session import Session

if TYPE_CHECKING:
    from hive.node.reporting.findings import Finding

_HEADINGS: Final = {
    "data": "Needs action now: data or secrets are at risk",
    "service": "Needs action now: something does not work",
    "degraded": "Needs action soon: degraded, or about to stop",
    "none": "For information",
}


@command("doctor", example="hive doctor || echo 'this node refuses writes'")
def doctor(session: Session) -> None:
    """Diagnose this node, and show each problem and its remedy, most harmful first.

    Risks to data or secrets come first, then lost service, degraded service, and information. The
    exit code is 3 if the default agent cannot write to the default namespace now, or the store is
    inconsistent.
    """
    from hive.node.reporting.findings import harm_of

    found = session.call("doctor")
    if session.is_node_running() and builds.outdated(session.home):
        found["findings"].append(_restart_finding())
    found["findings"] += map(_tilde_finding, _homes_in_tilde_folders(session.home))
    for finding in found["findings"]:  # the node has ranked only its own
        finding.setdefault("harm", harm_of(finding))
    session.say(_verdict(found))
    session.emit(found, _sections(found["findings"]))
    for advice in found["advice"]:
        session.say(f"Advice: {advice}")
    if paths := found.get("paths"):
        counts = ", ".join(f"{count} by {path}" for path, count in paths.items())
        session.say(f"Peers reached: {counts}.")
    if any(each["severity"] == "error" for each in found["findings"]):
        click.get_current_context().exit(REFUSED)


def _verdict(found: Mapping[str, Any]) -> str:
    findings = found["findings"]
    harms = Counter(finding["harm"] for finding in findings)
    now, soon = harms["data"] + harms["service"], harms["degraded"]
    if now:
        problems = f"{_need(now)} action now" + (f", and {soon} soon" if soon else "")
    else:
        problems = f"{_need(soon)} action soon" if soon else "No problems found"
    writes = "refuses writes" if found["refuses_writes"] else "accepts writes"
    is_unready = any("reads" in finding.get("stops", ()) for finding in findings)
    return f"{problems}; this node {writes}{', and is not ready for reads' * is_unready}."


def _need(count: int) -> str:
    return counted(count, "problem needs", "problems need")


def _sections(findings: Sequence[Finding]) -> str:
    parts = []
    for harm, heading in _HEADINGS.items():
        if shown := [_shown(finding) for finding in findings if finding["harm"] == harm]:
            parts += [heading, *shown]
    return "\n\n".join(parts)


def _restart_finding() -> Finding:
    from hive.node.reporting.findings import Code

    return Code.RESTART_NEEDED.finding(
        cause="The node runs another build of hive than this command.",
        remedy="Restart it: `hive down`, then `hive up --detach`, or restart its service.",
    )


def _homes_in_tilde_folders(home: Path) -> list[Path]:
    """This home if it is below a folder named `~`, and any in such a folder here."""
    nearby = (file.parent.parent for file in Path("~").glob(f"*/keys/{MARK}"))
    homes = dict.fromkeys(path.resolve() for path in (home, *nearby))
    return [path for path in homes if "~" in path.parts]


def _tilde_finding(home: Path) -> Finding:
    from hive.node.reporting.findings import Code

    quoted = shlex.quote(str(home))
    return Code.HOME_IN_TILDE_FOLDER.finding(
        cause="This home is in a folder named `~`: its path was not expanded when it was created.",
        remedy=f"Stop it with `hive down --home {quoted}`, move it with `mv {quoted} NEW_PATH`, "
        "and use that path. Remove the empty folder only with `rmdir`, because a shell reads `~` "
        "as your own home folder. If git has committed the keys, rotate them.",
        detail=str(home),
    )


def _shown(finding: Finding) -> str:
    """The name in brackets is the one under which the manual and the alerts list the finding."""
    lines = [f"- {finding['cause']} [{finding['code']}]"]
    if finding.get("detail"):
        lines.append(f"  Details: {explained(str(finding['detail']))}")
    lines.append(f"  What to do: {finding['remedy']}")
    return "\n".join(map(unbroken, lines))
