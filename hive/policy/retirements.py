"""The compact form of old retirements in a snapshot of the governance log.

Dated namespaces add retirements for ever, and every node stores them and sends them to newcomers.
Those of one node have the same proposer, and the same text around the namespace, so a snapshot
holds these once. Packing loses nothing: `unpack` returns the same actions in the same order.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Annotated, Final

from hive.policy.actions import SOURCE_BYTES_MAX, Action, ActionId, Party, Proposal
from hive.wire.codec import Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX, ZERO_DIGEST, Inception, RecordId
from hive.wire.schema import Many, Part, part

_NO_RECORD: Final = RecordId(ZERO_DIGEST)
_Number = Annotated[int, Integer()]
_Source = Annotated[str, Text(SOURCE_BYTES_MAX)]


@part
class _Shared(Part):
    """The proposer, and the policy's text before and after the name of the namespace."""

    node: Annotated[Inception, Octets(DIGEST_BYTES, DIGEST_BYTES)]
    proposer: Party
    before: _Source
    after: _Source


@part
class _Retirement(Part):
    """`position` is its index among all actions."""

    position: _Number
    id: ActionId
    namespace: Annotated[str, Text(NAMESPACE_BYTES_MAX)]
    epoch: _Number
    proposed_at_ms: _Number
    activated_at_ms: _Number


@part
class RetirementGroup(Part):
    """Retirements with what they have in common."""

    shared: _Shared
    retirements: Annotated[tuple[_Retirement, ...], Many(2**20)]


def without_votes(action: Action) -> Action:
    """An action without its approvers, its votes and the trust records that they cite."""
    proposal = replace(action.proposal, record=_NO_RECORD, orgs=())
    return replace(action, proposal=proposal, quorums=(), votes=())


def pack(actions: Iterable[Action]) -> tuple[tuple[Action, ...], tuple[RetirementGroup, ...]]:
    """Splits actions into those that stay as they are, and groups of retirements without votes."""
    rest: list[Action] = []
    groups: dict[_Shared, list[_Retirement]] = {}
    for position, action in enumerate(actions):
        proposal = action.proposal
        if proposal.record == _NO_RECORD:
            before, _, after = proposal.source.partition(proposal.namespace)
            shared = _Shared(proposal.node, proposal.proposer, before, after)
            times = proposal.at_ms, action.changed_at_ms
            retirement = _Retirement(position, action.id, proposal.namespace, action.epoch, *times)
            if _action(shared, retirement) == action:  # the text may spell the name with escapes
                groups.setdefault(shared, []).append(retirement)
                continue
        rest.append(action)
    return tuple(rest), tuple(RetirementGroup(key, tuple(some)) for key, some in groups.items())


def unpack(rest: Iterable[Action], groups: Iterable[RetirementGroup]) -> list[Action]:
    """The inverse of `pack`."""
    actions = list(rest)
    packed = ((group.shared, each) for group in groups for each in group.retirements)
    for shared, retirement in sorted(packed, key=lambda pair: pair[1].position):
        actions.insert(retirement.position, _action(shared, retirement))
    return actions


def _action(shared: _Shared, retirement: _Retirement) -> Action:
    proposal = Proposal(
        node=shared.node,
        proposer=shared.proposer,
        record=_NO_RECORD,
        at_ms=retirement.proposed_at_ms,
        namespace=retirement.namespace,
        source=shared.before + retirement.namespace + shared.after,
    )
    at_ms, epoch = retirement.activated_at_ms, retirement.epoch
    return Action(retirement.id, proposal, (), at_ms, "active", epoch=epoch)
