"""The records of pending actions: a proposal, the votes on it, and its state."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated, Final

from hive.trust.capability import NAME_BYTES_MAX
from hive.trust.crypto.keys import SIGNATURE_BYTES
from hive.trust.records import DAY_MS
from hive.trust.verification.chain import Chain
from hive.wire.codec import Array, Flag, Integer, Octets, Text
from hive.wire.ids import DIGEST_BYTES, NAMESPACE_BYTES_MAX, Digest, Inception, RecordId, digest
from hive.wire.schema import Many, Part, Record, part, record

PROPOSE: Final = "policy-propose"
VOTE: Final = "policy-vote"
DISCOUNT: Final = "policy-discount"
RELEASE: Final = "policy-release"
"""Takes a departed organisation out of an action. The payload is the ids of both."""
WITHDRAW: Final = "policy-withdraw"
CONFIRM: Final = "policy-confirm"
ACTIVATE: Final = "policy-activate"
COMPLETE: Final = "policy-complete"

ACTION_LIFE_MS: Final = 7 * DAY_MS
SOURCE_BYTES_MAX: Final = 32 * 1024
COMMENT_BYTES_MAX: Final = 200
WRITE_COUNT_MAX: Final = 64
ORG_COUNT_MAX: Final = 512
_ISSUED_AGENT_CHAIN_LENGTH: Final = 4
"""Root, organisation, issuer, agent."""

_ID: Final = Octets(DIGEST_BYTES, DIGEST_BYTES)
ActionId = Annotated[bytes, _ID]
_Name = Annotated[str, Text(NAME_BYTES_MAX)]
_Number = Annotated[int, Integer()]


@part
class Party(Part):
    """Who proposes or approves: an organisation through its issuer key, or one of its agents."""

    org: Annotated[Inception, _ID]
    org_name: _Name
    agent: _Name = ""

    def __str__(self) -> str:
        return f"{self.org_name}/{self.agent}" if self.agent else self.org_name


def approver_of(chain: Chain) -> Party | None:
    """Whom a key speaks for. An agent that a node issued is nobody: the node chose its name."""
    if chain.kind == "issuer":
        return Party(chain.org, chain.org_name)
    is_issued = chain.kind == "agent" and len(chain.record_ids) == _ISSUED_AGENT_CHAIN_LENGTH
    return Party(chain.org, chain.org_name, chain.name) if is_issued and chain.name else None


@part
class OrgBinding(Part):
    """An organisation that a policy names or affects, with the record that voters check."""

    party: Party
    record: Annotated[RecordId, _ID]
    is_owner: Annotated[bool, Flag()]


@part
class WriteRef(Part):
    """One delta to be approved. It reveals neither content nor ids, as bodies are salted."""

    kind: Annotated[int, Integer(1, 6)]
    blinded: Annotated[bytes, _ID]

    @classmethod
    def of(cls, kind: int, commitment: bytes) -> WriteRef:
        """The reference to a body with this commitment."""
        return cls(int(kind), digest("hive/pending-write", commitment))

    def approval_key(self, chain: Digest, departed: bytes = b"") -> bytes:
        """Binds an approval to one author, node and namespace.

        With `departed`, it is the owners' approval to forget that organisation's deltas.
        """
        return digest("hive/approved-write", chain + bytes((self.kind,)) + self.blinded + departed)


@record("policy-proposal", 1, bytes_max=128 * 1024, kw_only=True)
class Proposal(Record):
    """A policy change (`source`, `orgs`) or an agent's write (`author`, `writes`).

    A forget of a departed organisation's deltas also has `orgs`: the owners and that organisation.
    """

    node: Annotated[Inception, _ID]
    proposer: Party
    record: Annotated[RecordId, _ID]
    """The agent's record for a write, else the node's."""
    at_ms: _Number
    namespace: Annotated[str, Text(NAMESPACE_BYTES_MAX)]
    source: Annotated[str, Text(SOURCE_BYTES_MAX)] = ""
    orgs: Annotated[tuple[OrgBinding, ...], Many(ORG_COUNT_MAX)] = ()
    author: Annotated[bytes, Octets(0, DIGEST_BYTES)] = b""
    writes: Annotated[tuple[WriteRef, ...], Many(WRITE_COUNT_MAX)] = ()

    @property
    def id(self) -> bytes:
        """The action's id, which approvers sign."""
        return self.id_of(self.to_body())

    @property
    def departed(self) -> Party | None:
        """The organisation whose deltas a proposed forget erases, unless it is the proposer's."""
        others = (each.party for each in self.orgs if not each.is_owner)
        return next(others, None) if self.writes else None

    @property
    def expires_at_ms(self) -> int:
        """The end of voting."""
        return self.at_ms + ACTION_LIFE_MS


@record("policy-vote", 1, bytes_max=1024)
class Vote(Record):
    """An approval or rejection, signed by the key of `record`."""

    action: ActionId
    party: Party
    record: Annotated[RecordId, _ID]
    approves: Annotated[bool, Flag()]
    comment: Annotated[str, Text(COMMENT_BYTES_MAX)] = ""
    signature: Annotated[bytes, Octets(0, SIGNATURE_BYTES)] = b""

    @property
    def subject(self) -> Digest:
        """What is signed."""
        return self.id_of(replace(self, signature=b"").to_body())


@part
class Quorum(Part):
    """m of n parties."""

    threshold: _Number
    parties: Annotated[tuple[Party, ...], Many(ORG_COUNT_MAX)]

    def count(self, votes: tuple[Vote, ...], *, approves: bool) -> int:
        """How many of the parties voted this way."""
        return sum(vote.party in self.parties and vote.approves == approves for vote in votes)


@part
class Action(Part):
    """A proposal in the log. Every one of `quorums` must approve it.

    A policy goes pending, prepared, active; a write goes pending, approved, done. Either can
    instead end rejected, withdrawn, expired or stale (an overlapping policy changed first).

    A pending action has no quorums if this node cannot read who must approve it.
    """

    id: ActionId
    proposal: Proposal
    quorums: Annotated[tuple[Quorum, ...], Many(2**16)]
    changed_at_ms: _Number
    state: Annotated[str, Text(16)] = "pending"
    votes: Annotated[tuple[Vote, ...], Many(2**16)] = ()
    epoch: _Number = 0
    confirmed: Annotated[tuple[Inception, ...], Array(_ID, 2**20)] = ()
    """The nodes that enforce a prepared policy."""

    def state_at(self, at_ms: int) -> str:
        """The state, counting expiry. An approved write has another week to be carried out."""
        since_ms = {"pending": self.proposal.at_ms, "approved": self.changed_at_ms}.get(self.state)
        return "expired" if since_ms and at_ms > since_ms + ACTION_LIFE_MS else self.state

    def is_open(self, at_ms: int) -> bool:
        """Whether its state can still change."""
        return self.state_at(at_ms) in ("pending", "approved", "prepared")

    def involves(self, org: bytes) -> bool:
        """Whether the organisation or one of its agents proposed it, or is an approver."""
        parties = (party for quorum in self.quorums for party in quorum.parties)
        return any(each.org == org for each in (self.proposal.proposer, *parties))

    def may_vote(self, party: Party | None) -> bool:
        """Whether a party is among the approvers, or this node cannot tell."""
        return not self.quorums or any(party in quorum.parties for quorum in self.quorums)
