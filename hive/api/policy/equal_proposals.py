"""Finds the actions that propose the same policy as a draft.

Two proposals are equal if they have the same text and bind the same organisations, as owners or by
name. Proposals of writes have no text, so they are never equal to a policy.
"""

from __future__ import annotations

from collections.abc import Sequence

from hive.policy.actions import Action, Party, Proposal


def _terms(proposal: Proposal) -> tuple[str, str, set[tuple[Party, bool]]]:
    bound = {(binding.party, binding.is_owner) for binding in proposal.orgs}
    return proposal.namespace, proposal.source, bound


def approved_equal(actions: Sequence[Action], draft: Proposal) -> Action | None:
    """The namespace's newest version, if it equals the draft. It is active or prepared."""
    versions = (
        action
        for action in actions
        if action.epoch and action.proposal.namespace == draft.namespace
    )
    newest = max(versions, key=lambda action: action.epoch, default=None)
    return newest if newest and _terms(newest.proposal) == _terms(draft) else None


def pending_equals(actions: Sequence[Action], draft: Proposal, now_ms: int) -> list[Action]:
    """The pending actions that equal the draft, in the log's order."""
    return [
        action
        for action in actions
        if action.state_at(now_ms) == "pending" and _terms(action.proposal) == _terms(draft)
    ]
