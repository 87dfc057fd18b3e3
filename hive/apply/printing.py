"""Writes the federation's present state as a set-up file. Applying that file changes nothing."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from hive.apply.desired import FORMAT, PLAIN, STANDBY, WRITER
from hive.apply.observed import REMOVED, Observed, Row, has_left, is_unreadable, rights_of
from hive.apply.toml_values import is_invisible
from hive.memory.namespaces import COMMONS
from hive.trust.capability import ACTIONS
from hive.trust.identity.issuing import NODE_QUOTA


def as_file(observed: Observed, revision: int, address: str) -> str:
    """`address` is where newcomers can reach this node, or empty."""
    top = {"format": FORMAT, "revision": revision, "federation": observed.org_list["federation"]}
    lines = [*_entries(top), *_governance(observed)]
    for org in sorted(observed.orgs, key=lambda org: org["name"]):
        if has_left(org):
            continue
        is_own = org["id"] == observed.own["org_id"]
        lines += ["", *member_entry(org["name"], member_values(org, address if is_own else ""))]
        if is_own:
            lines += [*_nodes(observed), *_agents(observed)]
    for policy in observed.policies if _voters(observed) else ():
        if policy["state"] != "active":
            continue
        if is_unreadable(policy):
            lines += [
                "",
                f"# This node cannot read the policy of {policy['namespace']}.",
            ]
        else:
            lines += ["", "[[policies]]", f"source = {_long_text(policy['source'])}"]
    return "\n".join(lines)


def member_entry(name: str, values: Mapping[str, Any]) -> list[str]:
    return [f"[members.{_key(name)}]", *_entries(values)]


def member_values(org: Row, address: str) -> dict[str, Any]:
    private = [name for name in org["namespaces"] if name != COMMONS]
    values: dict[str, Any] = {"id": org["id"]}
    if address:
        values["address"] = address
    if private != [org["name"]]:
        values["namespaces"] = private
    if COMMONS not in org["namespaces"]:
        values["shared"] = []
    values |= {key: org[key] for key in ("regions", "assertions") if org[key]}
    if org["nodes"] != NODE_QUOTA:
        values["node_quota"] = org["nodes"]
    return values


def _member_names(observed: Observed) -> set[str]:
    return {org["name"] for org in observed.orgs if not has_left(org)}


def _voters(observed: Observed) -> list[str]:
    """Empty unless the file can name each of them."""
    log, members = observed.governance, _member_names(observed)
    removed = {node["id"] for node in observed.nodes if node["state"] in REMOVED}
    valid = (each for each in log["voters"] if each["node"] not in removed)
    names = {f"{voter['org']}/{voter['name']}" for voter in valid if voter["org"] in members}
    return sorted(names) if len(names) == len(log["voters"]) and not log["changing"] else []


def _governance(observed: Observed) -> Iterator[str]:
    log, root, members = observed.governance, observed.root, _member_names(observed)
    if log["checkpoint"]:
        yield from _entries({"checkpoint": log["checkpoint"]})
    if members.issuperset(root.holders):
        yield from _entries({"root": {"holders": root.holders, "threshold": root.threshold}})
    else:
        yield "# The root is left out, because one of its holders is no member."
    if voters := _voters(observed):
        yield from _entries({"voters": voters, "faults": log["faults"]})
    elif log["enabled"]:
        yield "# Voters and policies are left out: a voter is changing, removed or has a namesake."


def _nodes(observed: Observed) -> Iterator[str]:
    own = observed.own
    present = [node for node in observed.nodes if node["state"] not in REMOVED]
    nodes = [node for node in present if node["org"] == observed.own_org["name"]]
    nodes.sort(key=lambda node: node["id"] != own["id"])
    for name, node in {node["name"]: node for node in nodes}.items():
        is_first = node["id"] == own["id"] and node["role"] == STANDBY
        values = {"region": node["region"]}
        if node["role"] not in (PLAIN, "unknown") and not is_first:
            values = {"role": node["role"], **values}
        if node["role"] == WRITER:
            values |= _rights(node)
        yield f"nodes.{_key(name)} = {_value(values)}"


def _agents(observed: Observed) -> Iterator[str]:
    with_token = {token["agent"] for token in observed.tokens}
    for agent in observed.agents:
        name = agent["name"]
        if agent["revoked"] or name == observed.default_agent:
            continue
        if values := _rights(agent):
            values |= {"token": True} if name in with_token else {}
            yield f"agents.{_key(name)} = {_value(values)}"
        else:
            yield f"# The agent {name} is left out, because this format cannot express its rights."
    if observed.has_more_agents:
        yield "# Further agents are left out."


def _rights(holder: Row) -> dict[str, Any]:
    """Empty if the file cannot express them: it has one list of assertions, and none of regions."""
    rights = rights_of(holder)
    if len({right.assertions for right in rights}) != 1 or not all(x.prefix for x in rights):
        return {}
    allow = [
        f"{prefix}={'all' if len(actions) == len(ACTIONS) else ','.join(actions)}"
        for prefix, actions, _ in rights
    ]
    return {"allow": allow} | ({"assertions": rights[0].assertions} if rights[0].assertions else {})


# TOML.


def _entries(values: Mapping[str, Any]) -> list[str]:
    return [f"{key} = {_value(value)}" for key, value in values.items()]


def _key(name: str) -> str:
    return name if re.fullmatch("[A-Za-z0-9_-]+", name) else _value(name)


def _value(value: Any) -> str:
    if isinstance(value, str):
        return _visible(json.dumps(value, ensure_ascii=False))
    if isinstance(value, Mapping):
        return f"{{ {', '.join(_entries(value))} }}"
    if isinstance(value, Sequence):
        return f"[{', '.join(map(_value, value))}]"
    return json.dumps(value)


def _long_text(text: str) -> str:
    escaped = re.sub(r'\\|"(?="|\Z)', r"\\\g<0>", text)
    return f'"""\n{_visible(escaped)}"""'


def _visible(text: str) -> str:
    return "".join(f"\\U{ord(each):08x}" if is_invisible(each) else each for each in text)
