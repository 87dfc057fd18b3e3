"""Switches a federation to the formats of protocol 7."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Final, TypedDict

import trio

from hive.api.calls.arguments import DryRun, Encoded
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.schema import Range
from hive.api.charters import draft_upgrade, org_names
from hive.api.governance import decide, propose, read_index
from hive.errors import ConfigError, NotPermitted, StateError
from hive.federation.governance_files import CharterFile
from hive.node.node import Node
from hive.node.presentation.labels import NodeLabels, full_label
from hive.node.trust import signing
from hive.policy.model import Policy
from hive.protocol.certified_log.charter import verify_upgrade
from hive.protocol.certified_log.upgrades import UPGRADE
from hive.protocol.consensus.service import SubmitCharter
from hive.protocol.recovery.version_survey import Readiness, Surveyed, SurveyVersions
from hive.wire.clock import SECOND_US
from hive.wire.version import NEW_FORMATS

WAIT_S: Final = 10
NAMED_COUNT_MAX: Final = 16
_STATES: Final = {"old_protocol": "runs an older release", "no_answer": "did not answer"}

_Wait = Annotated[int, Range(1, 600), "Seconds to wait for the other nodes to answer."]


class NodeReadiness(TypedDict):
    """One other node."""

    name: str
    org: str
    node: str
    state: Readiness


class UpgradeStatus(TypedDict):
    """`ready`: every node answered in `protocol`. `needs_charter`: there is no governance log."""

    protocol: int
    upgraded: bool
    ready: bool
    needs_charter: bool
    nodes: list[NodeReadiness]
    orgs_without_known_nodes: list[str]


class UpgradeCharter(TypedDict):
    """The text of a charter file."""

    charter: str


@operation(read_only=True, cost=Cost.ANSWER)
async def upgrade_status(call: Call, wait_s: _Wait = WAIT_S) -> UpgradeStatus:
    """Ask every node whether it can read the new formats."""
    node, ends_at = call.node, trio.current_time() + wait_s
    await node.identity.head_collector.await_peers(wait_s / 2)
    left_us = int((ends_at - trio.current_time()) * SECOND_US) if node.driver.links else 0
    surveyed = await node.driver.ask(SurveyVersions(left_us))
    if not isinstance(surveyed, Surveyed):
        raise StateError("the node stopped while it asked the others", hint="try again")
    orgs, labels = org_names(node), NodeLabels(node.trust)
    nodes: list[NodeReadiness] = [
        {
            "name": labels.label(member.org, member.name, member.node),
            "org": orgs.get(member.org, member.org.hex()[:12]),
            "node": member.node.hex(),
            "state": state,
        }
        for member, state in surveyed.nodes
    ]
    unknown = node.governance.orgs_without(member for member, _ in surveyed.nodes)
    return {
        "protocol": NEW_FORMATS,
        "upgraded": node.governance.is_upgraded,
        "ready": not unknown and all(each["state"] == "ready" for each in nodes),
        "needs_charter": not node.governance.is_enabled,
        "nodes": sorted(nodes, key=lambda each: (each["org"], each["name"])),
        "orgs_without_known_nodes": unknown,
    }


@operation(cost=Cost.ANSWER)
async def upgrade_draft(call: Call) -> UpgradeCharter:
    """Draft the upgrade for the root's holders. It is signed if this node holds a root key."""
    return {"charter": (await signing.run(draft_upgrade, call.node)).to_text().decode()}


@operation(destructive=True, cost=Cost.ANSWER)
async def upgrade(
    call: Call,
    charter: Annotated[Encoded, "The signed charter, if there is no governance log."] = "",
    without: Annotated[
        Sequence[str], "Stopped nodes (ORG/NAME) or organisations that need not answer."
    ] = (),
    wait_s: _Wait = WAIT_S,
    dry_run: DryRun = False,
) -> UpgradeStatus:
    """Switch the federation to the new formats, for good. Older nodes are refused afterwards."""
    node, governance = call.node, call.node.governance
    if governance.is_enabled and not governance.is_upgraded:
        await read_index(node)  # the roster must be current
    status = await upgrade_status(call, wait_s)
    if status["upgraded"]:
        return status
    _require_ready(status, without)
    needs_charter = charter or not governance.is_enabled
    signed = await _signed_charter(node, charter) if needs_charter else None
    if dry_run:
        return status
    if signed:
        await decide(node, SubmitCharter(signed))
    else:
        await propose(node, UPGRADE, bytes([NEW_FORMATS]))
    return {**status, "upgraded": True}


def _names_of(node: NodeReadiness) -> tuple[str, ...]:
    label = full_label(node["name"].partition("#")[0], bytes.fromhex(node["node"]))
    return node["name"], f"{node['org']}/{node['name']}", f"{node['org']}/{label}", node["org"]


def _require_ready(status: UpgradeStatus, without: Sequence[str]) -> None:
    orgs = status["orgs_without_known_nodes"]
    known = {*orgs, *(name for each in status["nodes"] for name in _names_of(each))}
    if unknown := [name for name in without if name not in known]:
        hint = "`hive upgrade --dry-run` lists them"
        raise ConfigError(f"no node or organisation is named {unknown[0][:80]!r}", hint=hint)
    if obstacles := _obstacles(status, without):
        raise StateError(
            f"the upgrade could strand nodes: {obstacles}",
            hint="upgrade and start them, or revoke them. `--without ORG/NAME` skips one that does "
            "not answer; it is refused until it runs this release",
        )


async def protocol_for_policy(call: Call, policy: Policy) -> int:
    """The protocol that the governance log must use before this policy is proposed.

    A federation's first policy switches on the new formats if every node reads them, and otherwise
    warns. A policy that needs them raises `StateError` instead.
    """
    needed = max(policy.protocol, NEW_FORMATS) if policy.retired else policy.protocol
    is_first = not call.node.access.policies.prefixes
    if call.node.governance.is_upgraded or (needed < NEW_FORMATS and not is_first):
        return needed
    obstacles = _obstacles(await upgrade_status(call), ())
    if not obstacles:
        return max(needed, NEW_FORMATS)
    if needed >= NEW_FORMATS:
        raise StateError(
            f"this policy needs protocol {needed} throughout the federation, but {obstacles}",
            hint="upgrade and start those nodes, or skip stopped ones with "
            "`hive upgrade --without ORG/NAME`; then propose it again",
        )
    call.warnings.append(
        f"the federation keeps the old formats, because {obstacles}. Until you run `hive upgrade`, "
        "a modified node can evade this policy by backdating a write or a forget"
    )
    return needed


def _obstacles(status: UpgradeStatus, without: Sequence[str]) -> str:
    """Names the nodes and organisations that are not ready; empty if there are none."""
    orgs = status["orgs_without_known_nodes"]
    causes = [
        f"{each['org']}/{each['name']} {_STATES[each['state']]}"
        for each in status["nodes"]
        if each["state"] == "old_protocol"
        or (each["state"] == "no_answer" and not set(without) & set(_names_of(each)))
    ]
    causes += [f"no node of {org} is known" for org in orgs if org not in without]
    more = len(causes) - NAMED_COUNT_MAX
    return ", ".join(causes[:NAMED_COUNT_MAX]) + (f" and {more} more" if more > 0 else "")


async def _signed_charter(node: Node, text: str) -> bytes:
    if text:
        file = CharterFile.read(text.encode(errors="replace"))
    else:
        file = await signing.run(draft_upgrade, node)
        if len(file.signed.signatures) < (needed := file.root(signing.record_time_ms()).threshold):
            raise NotPermitted(
                f"without a governance log, {needed} of the root's holders must sign the upgrade",
                hint="write the charter with `-o FILE` for them to sign, or add their `--dir`",
            )
    verify_upgrade(file.signed, node.trust)
    return file.signed.to_body()
