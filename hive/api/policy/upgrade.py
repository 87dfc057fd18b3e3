"""Reports whether the federation is on the current formats. It switches to them by itself."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Final, Literal, TypedDict

from hive.api.calls.arguments import Encoded
from hive.api.calls.call import Call
from hive.api.calls.operation import Cost, operation
from hive.api.calls.schema import Range
from hive.api.charters import org_names
from hive.errors import StateError
from hive.federation.governance_files import CharterFile, roots_of
from hive.node.concurrency.waiting import until
from hive.node.facades.governance import SWITCH_HINT
from hive.node.trust import signing
from hive.protocol.certified_log.charter import UPGRADE_ACTION, Charter, SignedCharter
from hive.wire.version import NEW_FORMATS

WAIT_S: Final = 10
POLL_S: Final = 0.05

_Wait = Annotated[int, Range(1, 600), "Seconds to wait for a governance log that is switching."]


class AbsentVoter(TypedDict):
    """A voter that is not connected to this node. Its `state` is `no_answer`."""

    name: str
    org: str
    node: str
    state: Literal["ready", "old_protocol", "no_answer"]


class UpgradeStatus(TypedDict):
    """`upgraded` and `ready` are false only while a governance log has not switched.

    `waiting_for` then says why, and `nodes` lists the absent voters.
    """

    protocol: int
    upgraded: bool
    ready: bool
    waiting_for: str
    needs_charter: bool
    nodes: list[AbsentVoter]
    orgs_without_known_nodes: list[str]


class UpgradeCharter(TypedDict):
    """The text of a charter file."""

    charter: str


@operation(read_only=True, cost=Cost.ANSWER)
async def upgrade_status(call: Call, wait_s: _Wait = WAIT_S) -> UpgradeStatus:
    """Report whether the federation is on the current formats, or what it waits for."""
    governance = call.node.governance
    await until(lambda: not governance.is_switching, POLL_S, wait_s)
    is_upgraded = not governance.is_switching
    orgs = org_names(call.node)
    nodes = [
        AbsentVoter(
            name=voter.name,
            org=orgs.get(voter.org, voter.org.hex()[:12]),
            node=voter.node.hex(),
            state="no_answer",
        )
        for voter in ([] if is_upgraded else governance.absent_voters())
    ]
    return {
        "protocol": NEW_FORMATS,
        "upgraded": is_upgraded,
        "ready": is_upgraded,
        "waiting_for": "" if is_upgraded else governance.describe_switch(),
        "needs_charter": False,
        "nodes": nodes,
        "orgs_without_known_nodes": [],
    }


@operation(cost=Cost.ANSWER)
async def upgrade_draft(call: Call) -> UpgradeCharter:
    """Draft a charter for `upgrade`, which needs none. It is signed if the node has a root key."""
    trust = call.node.trust
    now_ms = signing.record_time_ms()
    assert trust.root is not None
    charter = Charter(
        action=UPGRADE_ACTION,
        root=trust.root.id,
        generation=0,
        index=0,
        head=trust.federation,
        at_ms=now_ms,
        voters=(),
        faults=0,
    )
    file = CharterFile(SignedCharter(charter), roots_of(trust))
    signed = await signing.run(file.signed_by, call.node.keyring, now_ms)
    return {"charter": (signed or file).to_text().decode()}


@operation(read_only=True, cost=Cost.ANSWER)
async def upgrade(
    call: Call,
    charter: Annotated[Encoded, "Has no effect."] = "",
    without: Annotated[Sequence[str], "Has no effect."] = (),
    wait_s: _Wait = WAIT_S,
    dry_run: Annotated[bool, "Has no effect."] = False,
) -> UpgradeStatus:
    """Like `upgrade_status`, but fail unless the federation is on the current formats."""
    status = await upgrade_status(call, wait_s)
    if not status["upgraded"]:
        problem = f"the governance log has not switched its formats: {status['waiting_for']}"
        raise StateError(problem, hint=SWITCH_HINT)
    return status
