"""`hive export`."""

from __future__ import annotations

import base64
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from hive.errors import DeltaTooLarge, StateError

from ..common.command import command
from ..common.files import file_label, write_once
from ..common.flags import refuse_flags
from ..common.inputs import DELTA_ID, NAMESPACE, NEW_FILE
from ..common.output import counted, encode_json, first_few
from ..common.partial_writes import reporting_progress
from ..common.session import Session

if TYPE_CHECKING:
    from hive.client.client import Client


@command("export", example="hive export --namespace acme/research -o research.bundle")
@click.argument("ids", type=DELTA_ID, nargs=-1)
@click.option(
    "-n",
    "--namespace",
    type=NAMESPACE,
    help="Export this namespace.",
)
@click.option(
    "--children/--no-children",
    default=None,
    help="Whether to export its child namespaces too. If it has any, you must choose.",
)
@click.option("--lineage", type=DELTA_ID, help="Export this id and everything that informed it.")
@click.option("-o", "--output", type=NEW_FILE, required=True, help="The file to write.")
@click.option(
    "--format",
    type=click.Choice(["bundle", "jsonl"]),
    help="[default: jsonl for a .jsonl or .ndjson file, otherwise bundle]",
)
@click.option(
    "--originals",
    is_flag=True,
    help="Export what `hive join --move` brought here, as it was first signed.",
)
def export(
    session: Session,
    ids: tuple[str, ...],
    namespace: str | None,
    lineage: str | None,
    output: Path,
    format: str | None = None,
    originals: bool = False,
    children: bool | None = None,
) -> None:
    """Export memories as a signed bundle for `hive verify`, or as plain JSON Lines.

    Select memories by their IDS or by namespace. A large export is split into several bundles
    (`research-1.bundle` and so on). Each can be verified on its own; import them in order.

    JSON Lines holds current versions without proofs, and any hive can import it. Without IDS or a
    namespace, it holds every memory on this node.

    An export is made with the operator's rights: a policy's read rules, which bind agents, do not
    limit it. For what one agent can read, use `hive list --agent NAME --json`.
    """
    if children is not None and not namespace:
        raise click.UsageError("--children and --no-children need --namespace")
    if originals:
        refuse_flags("with --originals", "--namespace", "--lineage", "--format")
        _export_originals(session, ids, output)
        return
    if format == "jsonl" or (not format and output.suffix.lower() in (".jsonl", ".ndjson")):
        if lineage or (ids and namespace):
            raise click.UsageError("JSON Lines takes either ids or --namespace, and no --lineage")
        _export_lines(session, ids, namespace, children, output)
        return
    if bool(ids or namespace) == bool(lineage):
        raise click.UsageError("specify ids or --namespace, or else --lineage")
    with session.client() as client:
        if lineage:
            bundle = client.call("lineage_bundle", id=lineage)
            parts = iter([{"next": "", "below": [], "damaged": 0, **bundle}])
        else:
            parts = _parts(client, list(ids), namespace, children)
        first = next(parts)
        if first["next"] and str(output) == "-":
            raise DeltaTooLarge(
                "the export does not fit in one bundle", hint="write to files instead: `-o FILE`"
            )
        below = first["below"]
        made = [_written(output, first, int(bool(first["next"])))]
        with reporting_progress(lambda: f"the export stopped after {made[-1]['file']}"):
            for number, part in enumerate(parts, 2):
                made.append(_written(output, part, number))
    bound = {name: each for part in made for name, each in part["residency"].items()}
    session.emit(
        {
            "file": made[0]["file"],
            **{name: sum(part[name] for part in made) for name in ("bytes", "count", "damaged")},
            "parts": made,
            "below": below,
            "residency": bound,
            **({"unavailable": first["unavailable"]} if lineage else {}),
        },
        _summary(made),
    )
    if unavailable := first.get("unavailable"):
        session.say(
            f"The lineage is incomplete and will not verify: this node lacks the content of "
            f"{len(unavailable):,} of its items, starting with {unavailable[0][:12]}."
        )
    _say_regions(session, bound)
    if damaged := sum(part["damaged"] for part in made):
        session.say(f"Skipped {damaged} memories that are corrupted on disk. See `hive doctor`.")


def _export_originals(session: Session, ids: Sequence[str], output: Path) -> None:
    with session.client() as client:
        part = client.call("originals_bundle", ids=list(ids))
        if part["next"] and str(output) == "-":
            hint = "write to files instead: `-o FILE`"
            raise DeltaTooLarge("the export may not fit in one bundle", hint=hint)
        made = [_written(output, part, int(bool(part["next"])))]
        while part["next"]:
            part = client.call("originals_bundle", ids=list(ids), part=part["next"])
            made += [_written(output, part, len(made) + 1)] if part["count"] else []
    session.emit({"parts": made}, _summary(made, "original", "originals"))


def _export_lines(
    session: Session, ids: Sequence[str], namespace: str | None, children: bool | None, output: Path
) -> None:
    from hive.importers.exporting import export_lines

    with session.client() as client:
        lines, below, bound, warnings = export_lines(client, ids, namespace, children)
    session.warn({"warnings": warnings})
    if not lines:
        session.say_nothing_found()
        holding = f", such as {min(below)}" if below else ": see `hive namespaces`"
        raise StateError("nothing to export", hint=f"name a namespace that has memories{holding}")
    content = encode_json("".join(lines))
    write_once(output, content, 0o600)
    made = {"file": str(output), "bytes": len(content), "count": len(lines)}
    session.emit(
        {**made, "below": below, "residency": bound} | ({"warnings": warnings} if warnings else {}),
        _summary([made]),
    )
    _say_regions(session, bound)


def _summary(
    parts: Sequence[Mapping[str, Any]], singular: str = "memory", plural: str = "memories"
) -> str:
    what = counted(sum(part["count"] for part in parts), singular, plural)
    files = first_few([file_label(part["file"]) for part in parts])
    return f"Exported {what} to {files} ({sum(part['bytes'] for part in parts):,} bytes)."


def _say_regions(session: Session, bound: Mapping[str, list[str]]) -> None:
    for name, regions in bound.items():
        session.say(
            f"The exported memories from {name} may be stored only in {' and '.join(regions)}."
        )


def _parts(
    client: Client, ids: list[str], namespace: str | None, children: bool | None
) -> Iterator[dict[str, Any]]:
    """Yields the bundles of an export."""
    made = client.call("bundle", ids=ids, namespace=namespace, children=children)
    yield made
    while place := made["next"]:
        made = client.call("bundle", namespace=namespace, children=children, place=place)
        yield made


def _written(output: Path, made: Mapping[str, Any], number: int) -> dict[str, Any]:
    """Writes one bundle. `number` is its part number, or 0 if the export has one part."""
    file = output.with_stem(f"{output.stem}-{number}") if number else output
    content = base64.b64decode(made["bundle"])
    write_once(file, content)
    return {
        "file": str(file),
        "bytes": len(content),
        "count": made["count"],
        "damaged": made.get("damaged", 0),  # the originals of a move have neither key
        "residency": made.get("residency", {}),
    }
