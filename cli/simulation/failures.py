"""Shrinks and reports a seed that violated a guarantee."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Any, Final

import click

from hive.errors import StateError

from ..common.progress import bar
from .options import module

SHRINK_S: Final = 30

shrink_option: Final = click.option(
    "--shrink",
    "shrink_s",
    type=click.IntRange(min=0),
    default=SHRINK_S,
    show_default=True,
    metavar="SECONDS",
    help="CPU time to spend shrinking the first failing seed into a case file in the current "
    "directory; 0 disables this.",
)


def shrink_to(target: Path, case: Any, seconds: int) -> dict[str, Any]:
    """Shrinks a case, writes the result to `target` and describes it.

    StateError: the case violates no guarantee.
    """
    target.parent.mkdir(parents=True, exist_ok=True)
    shrinking = module("sweeps.shrinking")
    with bar("runs", 0) as advance:
        shrinker = shrinking.Shrinker(case, seconds_max=seconds, on_run=lambda _: advance(1))
        shrunk = shrinker.shrink()
    target.write_text(shrunk.case.to_json(), encoding="utf-8")
    return {
        "promise": shrunk.promise,
        "runs": shrunk.run_count,
        "faults": [repr(fault) for fault in shrunk.case.faults],
        "deeds": len(shrunk.case.deeds),
        "script": list(map(str, shrunk.case.script)),
        "violation": next(x.text for x in shrunk.outcome.violations if x.promise == shrunk.promise),
        "is_whole": shrunk.is_whole,
        "case": str(target),
        "replay": shlex.join(["hive", "simulate", "replay", str(target)]),
    }


def shrink_finding(case: Any, seconds: int) -> dict[str, Any] | None:
    """Shrinks a failing case and saves it in the current directory. None if disabled or failed."""
    if not seconds:
        return None
    target = Path(f"{case.scenario.name}-{case.seed}.small.json")
    try:
        return shrink_to(target, case, seconds)
    except StateError:
        why = "the failure did not reproduce, so the run is not deterministic (P14)"
    except KeyboardInterrupt:
        why = "interrupted"
    except OSError as error:
        why = f"{target}: {error.strerror}"
    click.echo(f"seed {case.seed} was not shrunk: {why}", err=True)
    return None


def text_of(smallest: dict[str, Any]) -> str:
    """Describes a shrunk case."""
    text = [f"{smallest['promise']} is still violated with {len(smallest['faults'])} faults"]
    text += [f"  {fault}" for fault in smallest["faults"]]
    if steps := smallest["script"]:
        text = [f"{smallest['promise']} is still violated with {len(steps)} steps"]
        text += [*(f"  {step}" for step in steps), smallest["violation"]]
    if not smallest["is_whole"]:
        text.append("interrupted: the smallest case so far is kept")
    text.append(f"replay: {smallest['replay']}")
    return "\n".join(text)
