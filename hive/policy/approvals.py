"""The replicated state of actions. Every node makes the same transitions, in log order.

Voters have already checked signatures and ownership. A transition that does not fit the state
raises `LocalError` and changes nothing, so of two competing decisions the log's first one wins.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated, Final

from hive.errors import NotFound, NotPermitted, StateError
from hive.policy.actions import Action, Party, Proposal, Quorum, Vote
from hive.policy.model import ACTION_NAMES, Policy, PolicyError
from hive.policy.regions import NOWHERE
from hive.policy.retirements import RetirementGroup, pack, unpack, without_votes
from hive.policy.table import EPOCHS_PER_GENERATION, PolicyTable, Version, overlaps
from hive.trust.records import chain_digest
from hive.wire.codec import Array, Fields, Integer, Octets, encode
from hive.wire.ids import DIGEST_BYTES, Inception
from hive.wire.schema import Many, Record, label_of_untrusted, record
from hive.wire.version import NEW_FORMATS

STATE_BYTES_MAX: Final = 1024 * 1024
"""This application's share of a log snapshot for each period. Proposals are refused beyond it."""
PERIOD_MS: Final = 30 * 86_400_000
PERIOD_COUNT_MAX: Final = 180
ORG_BYTES_MAX: Final = STATE_BYTES_MAX // 2
CLOSED_COUNT_MAX: Final = 64
PROPOSAL_AGE_MS_MAX: Final = 300_000
"""Older proposals are refused and younger ones never pruned, so votes cannot be replayed."""
RETIREMENT_VOTES_KEPT_MS: Final = 30 * 86_400_000

_ID: Final = Octets(DIGEST_BYTES, DIGEST_BYTES)


@record("policy-state", 1, bytes_max=(8 + PERIOD_COUNT_MAX) * STATE_BYTES_MAX)
class _Snapshot(Record):
    actions: Annotated[tuple[Action, ...], Many(2**20)] = ()
    approved: Annotated[tuple[bytes, ...], Array(_ID, 2**23)] = ()
    approved_counts: Annotated[
        tuple[tuple[Inception, int], ...], Array(Fields((_ID, Integer())), 2**20)
    ] = ()


@record("policy-packed-state", 1, bytes_max=_Snapshot.BODY_BYTES_MAX)
class _PackedSnapshot(Record):
    """Takes the place of `_Snapshot` once there are old retirements, which need the upgrade."""

    rest: _Snapshot
    retirements: Annotated[tuple[RetirementGroup, ...], Many(2**20)] = ()


def policy_of(proposal: Proposal) -> Policy:
    """The proposed policy, with its organisations resolved. It may be `unreadable`."""
    from hive.policy import stored  # a node without policies never loads the parser

    ids = {each.party.org_name: each.party.org for each in proposal.orgs}
    return stored.read(proposal.namespace, proposal.source, ids)


class Approvals:
    """Open and recent actions, and every approved policy. It keeps a `PolicyTable` current."""

    def __init__(self, table: PolicyTable) -> None:
        self.table = table
        self.actions: dict[bytes, Action] = {}
        self._approved_counts: dict[Inception, int] = {}

    def in_state(self, state: str) -> list[Action]:
        """The actions in a state, oldest first."""
        return [each for each in self.actions.values() if each.state == state]

    def require(self, id: bytes, state: str, at_ms: int) -> Action:
        """An action that is in this state."""
        action = self.actions.get(id)
        if action is None:
            raise NotFound(f"no action {id.hex()[:12]}", hint="see `hive policy pending`")
        if (actual := action.state_at(at_ms)) != state:
            hint = f"see `hive policy pending {id.hex()[:12]}`"
            raise StateError(f"action {id.hex()[:12]} is {actual}, not {state}", hint=hint)
        return action

    # Proposing.

    def check_proposal(self, proposal: Proposal, at_ms: int) -> Action:
        """The action that a proposal would open."""
        if proposal.id in self.actions or abs(at_ms - proposal.at_ms) > PROPOSAL_AGE_MS_MAX:
            raise StateError("the proposal is stale", hint="check the clock and propose it again")
        for other in self.in_state("prepared") if proposal.source else ():
            if overlaps(other.proposal.namespace, proposal.namespace):
                raise StateError(
                    f"a policy for {other.proposal.namespace} is still being activated",
                    hint="`hive policy pending` lists the nodes that it waits for",
                )
        if self.table.of(proposal.namespace).is_retired:
            raise StateError(f"{proposal.namespace} is retired", hint="use another namespace")
        action = Action(proposal.id, proposal, self.quorums(proposal), at_ms)
        self._require_room(action, at_ms)
        return action

    def quorums(self, proposal: Proposal) -> tuple[Quorum, ...]:
        """Who must approve. The current policies say so, not the proposed one."""
        found = self._for_policy(proposal) if proposal.source else self._for_write(proposal)
        return tuple(dict.fromkeys(found))

    def _for_policy(self, proposal: Proposal) -> list[Quorum]:
        """Policies below count too: a change above them could grant or erase their data."""
        name, owner_count = proposal.namespace, sum(each.is_owner for each in proposal.orgs)
        prefixes = [name, *(each for each in self.table.prefixes if overlaps(each, name))]
        self._require_satisfiable(policy_of(proposal), prefixes, owner_count)
        current = [policy for each in prefixes for policy in self.table.of(each).active.policies]
        if not all(each.has_known_quorum for each in current):
            return []
        approvers = (_quorum(each) for each in current if each.approval)
        return [self._owners(proposal, current), *approvers]

    def _owners(self, proposal: Proposal, current: Sequence[Policy]) -> Quorum:
        owners = tuple(each.party for each in proposal.orgs if each.is_owner)
        threshold = len(owners)
        if self.table.of(proposal.namespace).active.values("owner_threshold"):
            threshold = min(threshold, max(policy.owner_threshold for policy in current))
        return Quorum(threshold, owners)

    def _departed(self, proposal: Proposal) -> Party | None:
        """Before the switch of formats, the log's rules ignore a write's `orgs`."""
        return proposal.departed if self.table.protocol >= NEW_FORMATS else None

    def _require_satisfiable(self, policy: Policy, prefixes: list[str], owner_count: int) -> None:
        if policy.owner_threshold > owner_count:
            problem = f"{policy.owner_threshold} of {owner_count} owners can never be reached"
            raise PolicyError(problem, policy.line_of("owner_threshold"), hint="lower it")
        after = self.table.with_policy(policy)
        for prefix in prefixes:
            if after.of(prefix).regions == NOWHERE:
                hint = "nested policies must share a region: see `hive policy show`"
                problem = f"no region could hold {prefix}"
                raise PolicyError(problem, policy.line_of("regions"), hint=hint)
            policies = after.of(prefix).in_force[-1].policies
            granted = [each.org_ids[grant.org] for each in policies for grant in each.aggregates]
            if len(set(granted)) < len(granted):
                hint = "remove the grant above or below first: see `hive policy show`"
                problem = f"one organisation would have two aggregate grants for {prefix}"
                raise PolicyError(problem, policy.line_of("aggregates"), hint=hint)

    def _for_write(self, proposal: Proposal) -> list[Quorum]:
        actions = [ACTION_NAMES[each.kind] for each in proposal.writes]
        quorums = [
            _quorum(policy, without=proposal.proposer)
            for effective in self.table.of(proposal.namespace).in_force
            for policy in effective.policies
            if policy.approval and any(each in policy.approval.actions for each in actions)
        ]
        if self._departed(proposal):
            current = self.table.of(proposal.namespace).active.policies
            quorums.insert(0, self._owners(proposal, current))
        if not quorums:
            raise StateError("the write no longer needs approval", hint="repeat it")
        if any(each.threshold > len(each.parties) for each in quorums):
            raise NotPermitted(
                f"{proposal.proposer} cannot approve its own request, so too few approvers remain",
                hint="make the request as an agent that is not an approver",
            )
        return quorums

    def _require_room(self, new: Action, at_ms: int) -> None:
        used = {org: count * (DIGEST_BYTES + 2) for org, count in self._approved_counts.items()}
        for action in (*self._retained(at_ms), new):
            org = action.proposal.proposer.org
            used[org] = used.get(org, 0) + len(encode(action.to_plain()))
        periods = self._periods(at_ms)
        is_org_full = used[new.proposal.proposer.org] > ORG_BYTES_MAX * periods
        if is_org_full or sum(used.values()) > STATE_BYTES_MAX * periods:
            raise StateError(
                "the governance log has no room for more policies and approvals",
                hint="decide or withdraw pending actions; see docs/reference/policies.md#limits",
            )

    def _periods(self, at_ms: int) -> int:
        """The periods begun since the first policy. Before the switch of formats, only one."""
        if self.table.protocol < NEW_FORMATS:
            return 1
        first_ms = min((x.proposal.at_ms for x in self.actions.values() if x.epoch), default=at_ms)
        return min(1 + max(0, at_ms - first_ms) // PERIOD_MS, PERIOD_COUNT_MAX)

    def _retained(self, at_ms: int) -> list[Action]:
        return [
            each
            for each in self.actions.values()
            if each.epoch
            or each.is_open(at_ms)
            or at_ms - each.proposal.at_ms <= 2 * PROPOSAL_AGE_MS_MAX
        ]

    def propose(self, proposal: Proposal, at_ms: int) -> None:
        """Opens an action, and prunes old ones that left no policy."""
        action = self.check_proposal(proposal, at_ms)
        retained = {each.id for each in self._retained(at_ms)}
        closed = [each for each in self.actions.values() if each.id not in retained]
        size = 0
        for count, each in enumerate(reversed(closed), 1):
            size += len(encode(each.to_plain()))
            if count > CLOSED_COUNT_MAX or size > STATE_BYTES_MAX // 8:
                del self.actions[each.id]
        self._compact_retirements(at_ms)
        self.actions[action.id] = action

    def _compact_retirements(self, at_ms: int) -> None:
        """Drops the votes of old retirements, so that the records that they cite can be collected.

        Dated namespaces add retirements for ever. The log's entries still have the votes.
        """
        versions = {each.epoch: each for each in self.table.versions}
        for action in self.in_state("active"):
            policy = versions[action.epoch].policy
            is_old = at_ms - action.changed_at_ms > RETIREMENT_VOTES_KEPT_MS
            if policy.retired and is_old and action.votes and not policy.named_orgs:
                self.actions[action.id] = without_votes(action)

    # Deciding.

    def check_vote(self, vote: Vote, at_ms: int) -> Action:
        """The action that a vote would count for."""
        action = self.require(vote.action, "pending", at_ms)
        hint = f"`hive policy pending {action.id.hex()[:12]}` lists the approvers"
        if not action.may_vote(vote.party):
            raise NotPermitted(f"{vote.party} is not an approver of this action", hint=hint)
        if any(each.party == vote.party for each in action.votes):
            raise StateError(f"{vote.party} has already voted on this action", hint=hint)
        return action

    def vote(self, vote: Vote, at_ms: int, generation: int) -> None:
        """Counts a vote. An action is rejected once a threshold can no longer be reached."""
        action = self.check_vote(vote, at_ms)
        action = replace(action, votes=(*action.votes, vote))
        if action.quorums:
            self._decide(action, at_ms, generation)
        else:
            self.actions[action.id] = replace(action, changed_at_ms=at_ms)

    def adopt(self, id: bytes, at_ms: int, generation: int) -> None:
        """Prepares a policy whose votes this node cannot count. Other actions stay as they are.

        Call it when the log confirms or activates the policy. The voters allow that only after
        enough approvals.
        """
        if action := next((each for each in self._uncounted() if each.id == id), None):
            self._prepare(action, at_ms, generation)

    def adopt_epoch(self, epoch: int, at_ms: int, generation: int) -> None:
        """`adopt` for a confirmation that names only the epoch. The last vote has prepared it."""
        uncounted = self._uncounted()
        if uncounted and epoch == self._next_epoch(generation):
            last_voted = max(reversed(uncounted), key=lambda each: each.changed_at_ms)
            self._prepare(last_voted, at_ms, generation)

    def _uncounted(self) -> list[Action]:
        return [each for each in self.in_state("pending") if each.votes and not each.quorums]

    def release(self, id: bytes, org: bytes, at_ms: int, generation: int) -> None:
        """Removes a departed organisation's approvers and votes, and decides without them.

        A threshold falls only as far as the number of remaining approvers. A write that has none
        left is rejected. A policy change still has the owners, so that they can name new ones.
        """
        action = self.require(id, "pending", at_ms)
        if action.proposal.proposer.org == org:
            self.move(action, "withdrawn", at_ms)
            return
        if not action.quorums:
            return
        left = [(q, tuple(each for each in q.parties if each.org != org)) for q in action.quorums]
        if action.proposal.writes and not all(parties for _, parties in left):
            self.move(action, "rejected", at_ms)
            return
        quorums = tuple(Quorum(min(q.threshold, len(some)), some) for q, some in left if some)
        votes = tuple(each for each in action.votes if each.party.org != org)
        self._decide(replace(action, quorums=quorums, votes=votes), at_ms, generation)

    def _decide(self, action: Action, at_ms: int, generation: int) -> None:
        votes, quorums = action.votes, action.quorums
        self.actions[action.id] = action
        if any(len(q.parties) - q.count(votes, approves=False) < q.threshold for q in quorums):
            self.move(action, "rejected", at_ms)
        elif all(each.count(votes, approves=True) >= each.threshold for each in quorums):
            if action.proposal.source:
                self._prepare(action, at_ms, generation)
            else:
                self._approve_write(action, at_ms)

    def discount(self, vote: Vote, at_ms: int) -> None:
        """Removes the vote of a key that has been revoked."""
        action = self.require(vote.action, "pending", at_ms)
        self.actions[action.id] = replace(action, votes=tuple(v for v in action.votes if v != vote))

    def _prepare(self, action: Action, at_ms: int, generation: int) -> None:
        for other in self.in_state("pending"):
            if overlaps(other.proposal.namespace, action.proposal.namespace):
                self.move(other, "stale", at_ms)
        self.move(replace(action, epoch=self._next_epoch(generation)), "prepared", at_ms)

    def _next_epoch(self, generation: int) -> int:
        return max(self.table.newest_epoch, (generation - 1) * EPOCHS_PER_GENERATION) + 1

    def _approve_write(self, action: Action, at_ms: int) -> None:
        proposal, org = action.proposal, action.proposal.proposer.org
        chain = chain_digest(Inception(proposal.author), proposal.node, proposal.namespace)
        keys = [each.approval_key(chain) for each in proposal.writes]
        if departed := self._departed(proposal):
            keys += [each.approval_key(chain, departed.org) for each in proposal.writes]
        self.table.approved |= dict.fromkeys(keys)
        self.table.revision += 1
        self._approved_counts[org] = self._approved_counts.get(org, 0) + len(keys)
        self.move(action, "approved", at_ms)

    def confirm(self, action: Action, node: Inception) -> None:
        """Notes that a node enforces a prepared policy."""
        if node not in action.confirmed:
            self.actions[action.id] = replace(action, confirmed=(*action.confirmed, node))

    def move(self, action: Action, state: str, at_ms: int) -> None:
        """Puts an action into its next state."""
        action = replace(action, state=state, changed_at_ms=at_ms, confirmed=())
        self.actions[action.id] = action
        if action.epoch:
            others = [each for each in self.table.versions if each.epoch != action.epoch]
            self.table.replace((*others, _version(action)))

    # Snapshots.

    def snapshot(self) -> bytes:
        """The whole state; empty for the initial one."""
        if not self.actions:
            return b""
        actions, retirements = pack(self.actions.values())
        rest = _Snapshot(actions, tuple(self.table.approved), tuple(self._approved_counts.items()))
        return (_PackedSnapshot(rest, retirements) if retirements else rest).to_body()

    def restore(self, state: bytes) -> None:
        """Replaces the whole state."""
        if label_of_untrusted(state) == _PackedSnapshot.LABEL:
            packed = _PackedSnapshot.from_body_untrusted(state)
        else:
            packed = _PackedSnapshot(_Snapshot.from_body_untrusted(state) if state else _Snapshot())
        snapshot = packed.rest
        self.actions = {each.id: each for each in unpack(snapshot.actions, packed.retirements)}
        self._approved_counts = dict(snapshot.approved_counts)
        self.table.approved = dict.fromkeys(snapshot.approved)
        self.table.replace(_version(each) for each in self.actions.values() if each.epoch)


def _version(action: Action) -> Version:
    activated_at_ms = action.changed_at_ms if action.state == "active" else 0
    return Version(action.epoch, policy_of(action.proposal), activated_at_ms)


def _quorum(policy: Policy, without: Party | None = None) -> Quorum:
    assert policy.approval is not None
    names = (each.partition("/") for each in policy.approval.approvers)
    parties = (Party(policy.org_ids[org], org, agent) for org, _, agent in names)
    return Quorum(policy.approval.threshold, tuple(each for each in parties if each != without))
