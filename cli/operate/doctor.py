"""`hive doctor`."""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click

from hive.custody.folder import MARK

from ..common import builds
from ..common.command import command
from ..common.output import REFUSED, counted, plain, unbroken
from ..common.session import Session

if TYPE_CHECKING:
    from hive.node.reporting.findings import Finding

_NOUNS: Final = {"error": "error", "warning": "warning", "info": "note"}
"""What the summary calls a finding of each severity."""


@command("doctor", example="hive doctor || echo 'this node refuses writes'")
def doctor(session: Session) -> None:
    """Diagnose this node and show the cause and remedy of each problem.

    The report explains every reason for an ingress refusal on this node. The exit code is 3 if the
    default agent cannot write to the default namespace now, or the store is inconsistent.
    """
    found = session.call("doctor")
    if session.is_node_running() and builds.outdated(session.home):
        found["findings"].append(_restart_finding())
    found["findings"] += map(_tilde_finding, _homes_in_tilde_folders(session.home))
    session.say(_summary(found))
    session.emit(found, "\n\n".join(_shown(finding) for finding in found["findings"]))
    for advice in found.get("advice", ()):
        session.say(f"Advice: {advice}")
    if paths := found.get("paths"):
        counts = ", ".join(f"{count} by {path}" for path, count in paths.items())
        session.say(f"Peers reached: {counts}.")
    if any(each["severity"] == "error" for each in found["findings"]):
        click.get_current_context().exit(REFUSED)


def _summary(found: Mapping[str, Any]) -> str:
    findings = found["findings"]
    if not (findings or found["refuses_writes"]):
        return "No problems found; this node accepts writes."
    severities = Counter(finding["severity"] for finding in findings)
    counts = [counted(severities[name], noun) for name, noun in _NOUNS.items() if severities[name]]
    sentences = [f"Found {', '.join(counts)}."] if counts else []
    if any("reads" in finding.get("stops", ()) for finding in findings):
        sentences.append("This node is not ready for reads.")
    if found["refuses_writes"]:
        sentences.append("This node refuses writes.")
    return " ".join(sentences)


def _restart_finding() -> Finding:
    from hive.node.reporting.findings import Code

    return Code.RESTART_NEEDED.finding(
        cause="The node runs another release of hive than this command.",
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
        cause="This home is in a folder named `~`: an earlier release did not expand its path.",
        remedy=f"Stop it with `hive down --home {quoted}`, move it with `mv {quoted} NEW_PATH`, "
        "and use that path. Remove the empty folder only with `rmdir`, because a shell reads `~` "
        "as your own home folder. If git has committed the keys, rotate them.",
        detail=str(home),
    )


def _shown(finding: Finding) -> str:
    detail = f" ({unbroken(str(finding['detail']))})" if finding.get("detail") else ""
    return plain(
        f"{finding['severity']}: {finding['code']}{detail}\n"
        f"  cause:  {finding['cause']}\n  remedy: {finding['remedy']}"
    )
