"""What users and operators do in an active period, as scripts that run side by side.

A script is a generator that yields whenever it waits. A refused command is repeated.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from dataclasses import replace
from typing import Final, TypeAlias, TypeVar

from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import ForgetBody, MemoryBody
from hive.memory.deltas.delta import Kind
from hive.node.trust.seals import heads_signed_by, seal_of
from hive.policy.actions import PROPOSE, VOTE
from hive.protocol.commands import AdmitRecords, Answer, Author, Authored, Command, RecordsTaken
from hive.protocol.consensus.service import Decided, Propose
from hive.protocol.gc.collection import CollectRecords, RecordsCollected
from hive.protocol.policy.proposals import policy_proposal, signed_vote
from hive.protocol.seals.head_collection import CollectedHeads, CollectHeads
from hive.trust.envelope import Signed
from hive.trust.records import AgentRecord, NodeRecord
from hive.wire.clock import MILLISECOND_US, SECOND_US
from hive.wire.ids import DeltaId, Inception, digest

from ..governance.cluster import Cluster
from ..invariants.guarantees import Guarantees
from ..world.federation import START_US
from ..world.nodes import Node

A = TypeVar("A", bound=Answer)
Script: TypeAlias = Generator[str]
"""A generator that yields a description of what it is waiting for."""

BATCH_COUNT: Final = 5
COLLECT_US: Final = SECOND_US
RESTRICTION: Final = """rules = '''
@id("suspended")
forbid (principal, action == Hive::Action::"remember", resource)
when { principal.assertions.contains("suspended=true") };
'''
"""
TEXT: Final = "Note {number} in {namespace}: {node} found no change in the ferry timetable."


class Operators:
    """The scripts of one world."""

    def __init__(self, cluster: Cluster, guarantees: Guarantees) -> None:
        self._cluster, self._world, self._guarantees = cluster, cluster.world, guarantees

    @property
    def now_ms(self) -> int:
        """The wall time of the world."""
        return (START_US + self._world.now_us) // MILLISECOND_US

    def issuer_of(self, org: str) -> Node:
        """The node with an organisation's issuer key."""
        return self._world.nodes[list(self._world.federation.orgs).index(org)]

    def _ask(self, node: Node, command: Command, expected: type[A]) -> Generator[str, None, A]:
        name = f"{type(command).__name__} at {node.identity.name}"
        while True:
            request = self._world.ask(node, command)
            while request not in node.answers:
                yield name
            answer = node.answers.pop(request)
            is_refused = isinstance(answer, Decided) and not answer.outcome.ok
            if isinstance(answer, expected) and not is_refused:
                return answer
            yield f"{name}: {answer}"

    def admit(self, node: Node, envelopes: tuple[bytes, ...]) -> Script:
        """Submits trust records to a node. It refuses them only if a lifetime limit was reached."""
        taken = yield from self._ask(node, AdmitRecords(envelopes), RecordsTaken)
        refusal = next((each for each in taken.outcomes if each != "admitted"), "")
        self._guarantees.expect("G2", not refusal, node, f"refused a valid record: {refusal}")

    def remember(self, node: Node, namespace: str, count: int) -> Script:
        """Writes memories in small batches."""
        name = node.identity.name
        texts = [TEXT.format(number=n, namespace=namespace, node=name) for n in range(count)]
        drafts = [Draft(Kind.MEMORY, MemoryBody(_salt(x), x, "test", (), 0, 0)) for x in texts]
        for at in range(0, count, BATCH_COUNT):
            batch = tuple(drafts[at : at + BATCH_COUNT])
            yield from self._ask(node, Author(_agent(node), namespace, batch), Authored)

    def forget(self, node: Node, namespace: str, target: DeltaId) -> Script:
        """Forgets a memory of the node's organisation."""
        draft = Draft(Kind.FORGET, ForgetBody(_salt(target.hex()), (target,), "test"))
        yield from self._ask(node, Author(_agent(node), namespace, (draft,)), Authored)

    def replace_agent(self, node: Node, name: str) -> Script:
        """Gives a node a new agent, and deletes the key of the old one."""
        org = self._world.federation.orgs[node.identity.org]
        agent = org.agent(name, self.now_ms)
        del node.custody.by_digest[node.identity.agents[0].record.key.digest]
        node.custody.by_digest[agent.record.key.digest] = org.key(name)
        node.identity = replace(node.identity, agents=(agent,))
        self._guarantees.truth.learn(node)
        yield from self.admit(node, (agent.to_bytes(),))
        self._world.note("agent replaced")

    def revoke(self, org: str, subject: Signed[AgentRecord] | Signed[NodeRecord]) -> Script:
        """Revokes an agent or a node as `hive revoke` does, so that its writes stay valid."""
        issuer, record, truth = self.issuer_of(org), subject.record, self._guarantees.truth
        inception, is_agent = Inception(record.inception), isinstance(record, AgentRecord)
        collect = CollectHeads(inception, is_agent=is_agent, timeout_us=COLLECT_US)
        heads = yield from self._ask(issuer, collect, CollectedHeads)
        seal = seal_of(issuer.store, heads_signed_by(issuer.store, record), heads)
        revocation = self._world.federation.orgs[org].revocation(subject, self._world.now_us, seal)
        if is_agent:
            self._guarantees.revoked(inception, revocation)
        else:
            truth.node_revocations.append(revocation)
        yield from self.admit(issuer, (subject.to_bytes(), revocation))

    def change_policy(self, org: str) -> Script:
        """Replaces the policy over all of an organisation's namespaces. It restricts writes."""
        source = f'namespace = "{org}"\ndescription = "Reviewed at {self.now_ms}."\n{RESTRICTION}'
        yield from self._enact([org], source)
        self._world.note("policy changed")

    def retire(self, owners: Sequence[str], prefix: str) -> Script:
        """Retires a prefix, and waits until the running nodes have purged it."""
        self._guarantees.truth.retired.append(prefix)
        yield from self._enact(owners, f'namespace = "{prefix}"\nretired = true\n')
        while any(node.store.namespaces(prefix) for node in self._cluster.running):
            yield f"the purge of {prefix}"
        self._world.note("namespace retired")

    def _enact(self, owners: Sequence[str], source: str) -> Script:
        """Proposes a policy, approves it as each owner, and waits until it is active."""
        world, node = self._world, self.issuer_of(owners[0])
        proposal = policy_proposal(node.machine.core, source, world.now(node))
        yield from self._ask(node, Propose(PROPOSE, proposal.to_body()), Decided)
        for org in (world.federation.orgs[name] for name in owners):
            voter = self.issuer_of(org.name)
            issuer = voter.machine.core.trust.chain_of(org.issuer.id)
            assert issuer is not None
            vote = signed_vote(proposal.id, issuer, org.issuer_key)
            yield from self._ask(voter, Propose(VOTE, vote.to_body()), Decided)
        while node.unwrapped.policy.approvals.actions[proposal.id].state != "active":
            yield f"the activation of the policy for {proposal.namespace}"

    def collect(self, node: Node) -> Script:
        """Runs the collection of trust records that a running node starts every week."""
        while obstacle := (yield from self._ask(node, CollectRecords(), RecordsCollected)).obstacle:
            yield obstacle


def until(obstacle: Callable[[], str]) -> Script:
    """Waits until `obstacle` returns an empty text."""
    while text := obstacle():
        yield text


def _agent(node: Node) -> Inception:
    return Inception(node.identity.agents[0].record.inception)


def _salt(text: str) -> bytes:
    return digest("simulation/salt", text.encode())
