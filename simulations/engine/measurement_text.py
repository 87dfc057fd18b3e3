"""Words the result of `Measurements.to_plain`, for the terminal and the report."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import islice
from typing import Any, Final

from .link_usage import ALL, DIRECTIONS, ROLES
from .measurements import CAUSES, PER_NODE
from .percentiles import percentiles_text
from .runs.statistics import number
from .scopes import SCOPES, SHARED

KINDS_SHOWN: Final = 5
RECOVERIES_SHOWN: Final = 5
LINK_HEADINGS: Final = ("nodes", "mean sent", "peak sent", "mean received", "peak received")

Figures = Mapping[str, Any]
Row = tuple[str, str]


def shape_text(shape: Mapping[str, int]) -> str:
    """The size of a federation, from an outcome's `shape`."""
    names = ("nodes", "organisations", "regions", "clusters", "voters", "root_holders")
    sizes = ((shape[name], name.replace("_", " ")) for name in names if shape.get(name))
    return ", ".join(f"{size:,} {name[:-1] if size == 1 else name}" for size, name in sizes)


def sample_text(shape: Mapping[str, int]) -> str:
    """What was run and what was scaled up. Empty if every node was run."""
    if "nodes_run" not in shape:
        return ""
    return (
        f"{shape['nodes_run']:,} of {shape['nodes']:,} nodes were run, with "
        f"{shape['whole_cells']:,} of {shape['cells']:,} cells whole. Means and counts of nodes "
        "are scaled up, and the guarantees are checked only on the nodes that ran. Figures that "
        "could be over 25% wrong, such as peaks, tails and false deaths, are left out: a run with "
        "--set whole_cells=0 gives them."
    )


def text_rows(data: Figures) -> Iterator[Row]:
    """A label and a text for each figure, except those of `link_rows`."""
    yield from outcome_rows(data)
    yield from cost_rows(data)


def outcome_rows(data: Figures) -> Iterator[Row]:
    """What users saw: their writes, and the recovery."""
    if congestion := data.get("congestion"):
        yield from _congestion_rows(congestion)
    if "writes" in data:
        yield from _write_rows(data)
    if "delivery" in data:
        yield from _delivery_rows(data)
    if spread := data.get("revocations"):
        yield from _revocation_rows(spread)
    yield from _recovery_rows(data)
    if data.get("false_deaths") or ("false_deaths" in data and "congestion" in data):
        yield "false deaths", f"{data['false_deaths']:,}"


def _recovery_rows(data: Figures) -> Iterator[Row]:
    recoveries = data.get("recoveries", ())
    if "catch_up" in data or recoveries:
        yield "time to catch up", _catch_up_or_none(data)
    if "converged_s" in data:
        since = "the last fault" if recoveries else "the inject phase"
        yield "time to converge", f"{number(data['converged_s'])} s after {since}"
    if 1 < len(recoveries) <= RECOVERIES_SHOWN:
        for recovery in recoveries:
            text = f"{recovery['fault']}: {_catch_up_or_none(recovery)}"
            if "converged_s" in recovery:
                text += f"; converged in {number(recovery['converged_s'])} s"
            yield f"  from {number(recovery['ended_s'])} s", text


def _catch_up_or_none(data: Figures) -> str:
    return catch_up_text(data["catch_up"]) if "catch_up" in data else "no node had missed a write"


def cost_rows(data: Figures) -> Iterator[Row]:
    """The traffic and signatures of the mean node."""
    has_kinds = "links" in data and "by_kind" in data["links"][ALL]["sent"]
    for direction in DIRECTIONS if has_kinds else ():
        largest = islice(data["links"][ALL][direction]["by_kind"].items(), KINDS_SHOWN)
        kinds = (f"{kind} {kilobytes(rate.get('mean_per_s'))}" for kind, rate in largest)
        yield f"kB/s {direction}, by kind", ", ".join(kinds) or "none"
    for key, label in PER_NODE.items():
        if rates := data.get(key):
            text = f"{number(rates['mean_per_s'])}/s per node"
            if "busiest" in rates:
                text += f"; busiest: {rates['busiest']} with {number(rates['max_per_s'])}/s"
            yield label, text
    if "copies_per_delivery" in data:
        yield "copies per delivery", f"{data['copies_per_delivery']:.2f}"


def link_rows(links: Figures) -> list[list[str]]:
    """For each role, its name and the values of `LINK_HEADINGS`. Rates are in kB/s."""
    return [
        [
            ROLES[role],
            number(round(usage["nodes"], 1)),
            *(
                kilobytes(usage.get(direction, {}).get(key))
                for direction in DIRECTIONS
                for key in ("mean_per_s", "peak_per_s")
            ),
        ]
        for role, usage in links.items()
    ]


def kilobytes(bytes_count: float | None) -> str:
    return "–" if bytes_count is None else number(bytes_count / 1_000)


def _times_text(times: Figures, unit: str) -> str:
    return f"{percentiles_text(times, unit)} ({times['timed']:,} timed)"


def catch_up_text(catch_up: Figures) -> str:
    parts = []
    if catch_up["timed"]:
        is_known = percentiles_text(catch_up, "s")
        parts.append(_times_text(catch_up, "s") if is_known else "left out by whole_cells")
    if catch_up["unfinished"]:
        parts.append(f"{catch_up['unfinished']:,} had not finished when the run ended")
    if "missed_writes_max" in catch_up:
        parts.append(f"most writes missed by a node: {catch_up['missed_writes_max']:,}")
    return "; ".join(parts)


def _congestion_rows(congestion: Figures) -> Iterator[Row]:
    if congestion["is_too_slow"]:
        yield "links", "too slow for this load: raise link_mbit_s, or write less"
    if (percent := congestion.get("busiest_link_percent")) is not None:
        yield "busiest link", f"in use for {percent:.0f}% of the inject phase"
    if "dropped_frames" in congestion:
        datagram_count, frame_count = congestion["dropped_datagrams"], congestion["dropped_frames"]
        yield "dropped by full queues", f"{datagram_count:,} datagrams, {frame_count:,} frames"


def _write_rows(data: Figures) -> Iterator[Row]:
    yield "writes", _accepted(data)
    scopes = [scope for scope in SCOPES if scope in data]
    for scope in scopes:
        refusals = _refusals(data[scope])
        yield f"  {scope} writes", _accepted(data[scope]) + (refusals and f"; refused: {refusals}")
    if not scopes and (refusals := _refusals(data)):
        yield "refused", refusals


def _accepted(data: Figures) -> str:
    return f"{data['writes']['accepted']:,} of {data['writes']['attempted']:,} accepted"


def _refusals(data: Figures) -> str:
    reasons = data["writes"]["refused_by_reason"]
    text = ", ".join(f"{count:,} {reason}" for reason, count in reasons.items())
    if "first_refused_s" not in data:
        return text
    span = span_text(round(data["first_refused_s"]), round(data["last_refused_s"]))
    return f"{text} (running nodes refused at {span})"


def span_text(start_s: float, end_s: float) -> str:
    return f"{number(start_s)}–{number(end_s)} s" if end_s > start_s else f"{number(start_s)} s"


def fault_texts(data: Figures) -> list[str]:
    """Each kind of fault, with its time or its count."""
    spans: dict[str, list[str]] = {}
    for fault in data["timeline"]["faults"]:
        spans.setdefault(fault["name"], []).append(span_text(fault["from_s"], fault["until_s"]))
    return [
        f"{name} ({times[0] if len(times) == 1 else f'{len(times):,} times'})"
        for name, times in spans.items()
    ]


def _delivery_rows(data: Figures) -> Iterator[Row]:
    delivery = data["delivery"]
    parts = {"delivery to 90% of holders": data.get("delivery_to_most")}
    if "delivery_to_most" not in data:
        parts["shared delivery to 90% of holders"] = data.get(SHARED, {}).get("delivery_to_most")
    parts["delivery to all holders"] = delivery
    if all(scope in data for scope in SCOPES):
        parts |= {f"  {scope}": data[scope].get("delivery") for scope in SCOPES}
    parts["  an author's first write"] = delivery.get("first")
    parts["  later writes"] = delivery.get("later")
    for label, part in parts.items():
        if part and percentiles_text(part, "ms"):
            yield label, _times_text(part, "ms")
    yield "never delivered", f"{delivery['never_delivered']:,}"
    for cause, count in delivery.get("never_delivered_by_cause", {}).items():
        yield f"  {cause}", f"{count:,}: {CAUSES[cause]}"


def _revocation_rows(spread: Figures) -> Iterator[Row]:
    issued = f"{spread['issued']:,} of {spread['attempted']:,} issued"
    is_short = spread["issued"] < spread["attempted"]
    yield "revocations", issued + "; the issuer of the others was down" * is_short
    if spread["timed"]:
        yield "  arrival at a node", _times_text(spread, "ms")
    for key, label in (("after_restart", "after a restart"), ("never_reached", "never arrived")):
        if spread[key]:
            yield f"  {label}", f"{spread[key]:,}"
