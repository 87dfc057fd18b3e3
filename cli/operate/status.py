"""`hive status`.

The text leaves out what is empty or normal; `--json` has everything.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from ..common.command import command
from ..common.output import counted, entries, first_few, refusal_cause, size, table, unbroken, whose
from ..common.session import Session
from ..common.times import moment

_Report = Mapping[str, Any]
_Rows = Iterator[tuple[str, str]]
NAMESPACE_COUNT_MAX: Final = 10


@command("status", example="hive status --json")
def status(session: Session) -> None:
    """Show this node's identity, peers and store, and whether it accepts writes.

    --json adds internal counters, digests, and the facts that the text leaves out while they are
    normal.
    """
    found = session.call("status")
    session.emit(found, status_text(found))


def status_text(found: _Report) -> str:
    """The result of the operation `status` for a person to read."""
    rows = [*_identity(found), *_network(found), *_pool(found), *_writes(found)]
    rows += [*_store(found), *_work(found), *_dependencies(found)]
    parts = [_summary(found), table(rows), _replication(found["replication"])]
    return "\n\n".join(filter(None, parts))


def _summary(found: _Report) -> str:
    node = found["node"]
    name = whose(node["label"], node["org"])
    state = "is online" if node["address"] else "is offline"
    writes = found["writes"]
    if writes["refused"]:
        return f"{name} {state}, and refuses {'some ' * bool(writes['accepted_in'])}writes."
    return f"{name} {state}, and accepts writes." if writes["accepted_in"] else f"{name} {state}."


def _identity(found: _Report) -> _Rows:
    node, federation = found["node"], found["federation"]
    place = ", ".join(f"{key} {node[key]}" for key in ("region", "zone", "cell") if node.get(key))
    yield "Place", place
    if departure := found.get("departure"):
        how = "left" if departure["kind"] == "left" else "was expelled from"
        yield "Membership", f"this organisation {how} the federation, {moment(departure['at_ms'])}"
        if not departure["announced"]:
            yield "", "no other member has confirmed that it knows"
        if departure["to_erase"]:
            yield "", f"{entries(departure['to_erase'])} of other organisations still to erase"
    if node["is_copy"]:
        yield "Clone", "this home is a clone of another node's; see `hive doctor`"
    yield "Federation", federation["id"]
    if federation["root"]:
        yield "", f"its root is at version {federation['root']}"
    if federation.get("needs_upgrade"):
        yield "Formats", "the governance log has not switched yet; see `hive doctor`"
    custody = node["custody_class"]
    is_unlocked = custody == "file-unlock"
    yield "Keys", "in files, with their passphrase beside them" if is_unlocked else custody
    if node["record_ends_ms"]:
        issuer = "this node, the organisation's issuer" if node["issues"] else "the issuer's node"
        yield "Identity", f"valid until {moment(node['record_ends_ms'])}; renewed by {issuer}"


def _network(found: _Report) -> _Rows:
    address, peers = found["node"]["address"], found["peers"]
    yield "Network", f"on; advertises {address}" if address else "off; `hive up` starts it"
    if address and (clients := found["connections"]):
        refused = f"; {clients['refused']:,} refused since the start" if clients["refused"] else ""
        yield "Clients", f"{clients['count']:,} of {clients['limit']:,} connections{refused}"
    if address or peers["known"]:
        yield "Peers", f"{peers['connected']} connected, {peers['known']} known"
    if (backlog := found["backlog"]) and backlog["is_behind"]:
        here = f"messages wait {backlog['wait_ms'] / 1_000:.1f} s here"
        at_peers = f"{backlog['at_peers']:,} writes or batches wait at peers"
        yield "Behind", f"{at_peers}, {here}; see `hive doctor`"
    progress = found["catch_up"]
    if remaining := progress["remaining"]:
        share = f"{progress['fetched']:,} of {progress['fetched'] + remaining:,} entries fetched"
        more = "; still looking for more" * progress["is_comparing"]
        yield "Catching up", f"{share}, from {_listed(progress['peers'])}{more}"
    elif progress["is_comparing"]:
        yield "Catching up", "looking for entries that this node lacks"
    if progress["is_first"]:
        yield "Reads", "may be incomplete until the first catch-up has finished"


def _pool(found: _Report) -> _Rows:
    if pool := found.get("pool"):
        primary = f"the primary is {pool['primary']}" if pool["primary"] else "no primary is known"
        yield "Pool", f"{pool['name']}; {primary}"
        if nodes := pool["nodes"]:
            yield "", ", ".join(f"{node['name']} {node['state']}" for node in nodes)
        if len(nodes) in (1, 2):
            yield "", "with fewer than three nodes, it cannot survive a crash"
        if not pool["is_ready"]:
            yield "", "this node is not ready; see `hive doctor`"


def _writes(found: _Report) -> _Rows:
    writes = found["writes"]
    if writes["accepted_in"] or writes["refused"]:
        yield "Writes", f"accepted in {first_few(writes['accepted_in']) or 'no namespace'}"
    else:
        yield "Writes", "not checked, because this node has no valid default agent"
    for each in writes["refused"]:
        cause = refusal_cause(": ".join(filter(None, (each["reason"], each["detail"]))))
        yield "", f"refused in {each['namespace']} ({cause})"
    if writes["refused"] and not writes["accepted_in"]:  # one namespace's rule is no finding
        yield "", "see `hive doctor`"
    freshness = found["freshness"]
    state = "up to date" if freshness["is_fresh"] else "the list may be out of date"
    if not freshness["is_fresh"] and (freshness["age_ms"] or 0) > 0:
        state += f" (last confirmed {freshness['age_ms'] // 1_000:,} s ago)"
    yield "Revocations", f"{found['federation']['revocations']:,} known; {state}"
    if freshness["is_clock_ahead"]:
        yield "Clock", "seems to be ahead; see `hive doctor`"
    policy = found["policy"]
    if policy["epochs"]:
        versions = (f"{name} (version {_listed(x)})" for name, x in policy["epochs"].items())
        yield "Policies", _listed(versions)
        left_s = policy["lease_left_ms"] / 1_000
        yield "", f"confirmed by the voters for {left_s:.1f} s more" if left_s else "not confirmed"
    if policy["open_actions"]:
        yield "Approvals", f"{policy['open_actions']:,} pending; see `hive policy pending`"


def _store(found: _Report) -> _Rows:
    store = found["store"]
    capacity = store["capacity_bytes"]
    used = f"{size(store['bytes_used'])} of {size(capacity)} used"
    yield "Store", used + "; it is nearly full" * store["is_warning"]
    if len(shares := store["shares"]) > 1:
        yield "", _listed(f"{size(each['bytes'])} by {each['org_name']}" for each in shares)
        yield "", f"each organisation is guaranteed {size(store['guaranteed_bytes'])}"
    if held_back := store["held_back"]:
        names = _listed(f"{held['org_name']} ({held['resource']})" for held in held_back)
        yield "Held back", f"{names}; see `hive doctor`"
    if "" not in store["interest"]:
        yield "Keeps only", _listed(store["interest"])
    for prefix, regions in store["residency"].items():
        yield "Residency", f"{prefix} stays in {_listed(regions)}"
    for prefix, days in store["retention_days"].items():
        yield "Retention", f"{prefix} is kept for {days} days"
    if store["damaged_entries"]:
        yield "Damaged", f"{store['damaged_entries']:,} entries; see `hive doctor`"
    if found["forks"] or found["healed_forks"]:
        yield "Forked logs", f"{found['forks']} open, {found['healed_forks']} healed"


def _work(found: _Report) -> _Rows:
    """What the node still has to erase, hand over or index."""
    erasure, recall = found["erasure"], found["recall"]
    if erasure["pending"]:
        pending = counted(erasure["pending"], "forgotten entry", "forgotten entries")
        deadline = f"erased within {_duration(erasure['within_s'])}, or by `hive compact`"
        yield "Erasure", f"{pending} still on disk; {deadline}"
    if erasure["cut_off_bytes"]:
        yield "Cut off", f"{size(erasure['cut_off_bytes'])} hidden by a revocation or a fork"
    for each in found["policy"]["handover"]:
        share = f"{each['deltas_confirmed']:,} of {each['deltas_here']:,} entries confirmed"
        by = f" by {each['to']}" if each["to"] else ""
        progress = f"; {share}{by}" if each["deltas_here"] else ""
        yield "Handover", f"{each['namespace']}: {each['state']}{progress}"
    if "embedder" in recall:
        share = f"{recall['embedded_percent']}% of the memories embedded"
        yield "Model", f"{recall['embedder']}: {share}, {recall['withheld_count']:,} withheld"
        if recall["embedder_error"]:
            yield "", recall["embedder_error"]


def _dependencies(found: _Report) -> _Rows:
    """The key devices, Postgres, and the work that waits for other nodes."""
    for device in found.get("custody", ()):
        yield "Key device", f"{device['device']} is {device['state']}: {_listed(device['keys'])}"
        if device["error"]:
            yield "", "; ".join(filter(None, (device["error"], device["hint"])))
        if (left_s := device.get("token_expires_in_s")) is not None:
            yield "", f"its token expires in {_duration(left_s)}"
    if postgres := found.get("postgres"):
        copied = f"{postgres['copied_row']:,} of {postgres['last_row']:,} rows copied"
        indexed = postgres["indexed_row"]
        yield "Postgres", copied if indexed is None else f"{copied}, {indexed:,} indexed"
        if postgres.get("erasures_pending"):
            yield "", f"{entries(postgres['erasures_pending'])} still to erase"
        if postgres["error"]:
            yield "", postgres["error"]
    for stall in found["stalled"]:
        waiting = f"for {_duration(stall['seconds'])}, waiting for {_listed(stall['peers'])}"
        yield "Stalled", f"{stall['work']} ({stall['what']}) {waiting}"


def _replication(namespaces: list[_Report]) -> str:
    """A table of the first namespaces, starting with those whose writes have waited longest."""
    rows = [("NAMESPACE", "DURABILITY", "NODES REACHABLE", "REGIONS", "WRITES NOT YET REPLICATED")]
    ranked = sorted(namespaces, key=lambda row: (not row["at_risk"], -row["lag_ms"]))
    for each in ranked[:NAMESPACE_COUNT_MAX]:
        waiting = f"{each['at_risk']:,}"
        other_orgs = each["orgs_without_known_nodes"]
        if each["at_risk"] and each["holders"] == 1 and not other_orgs:
            waiting += " (no other holder is known)"
        elif each["at_risk"]:
            waiting += f" (the oldest for {each['lag_ms'] // 1_000:,} s)"
        if each["max_lag_seconds"]:
            waiting += f"; the policy allows {each['max_lag_seconds']:,} s"
        nodes = f"{each['reachable']} of {each['holders']}"
        if other_orgs:
            nodes += f", and no node of {_listed(other_orgs)}"
        regions = _listed(each["reachable_regions"])
        rows.append((each["namespace"], _listed(each["durability"]), nodes, regions, waiting))
    if (more := len(namespaces) - NAMESPACE_COUNT_MAX) > 0:
        return f"{table(rows)}\nand {more:,} more; --json lists all"
    return table(rows) if namespaces else ""


def _duration(seconds: float) -> str:
    hours, rest = divmod(seconds, 3_600)
    return f"{seconds:,} s" if rest or not hours else counted(int(hours), "hour")


def _listed(values: Iterable[object]) -> str:
    return ", ".join(unbroken(str(value)) for value in values) or "none"
