"""Real peers with a governance log, in virtual time."""

from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import MemoryBody
from hive.memory.deltas.delta import Kind
from hive.policy.actions import PROPOSE, VOTE, Party, Proposal
from hive.policy.document import parse
from hive.protocol.certified_log.upgrades import UPGRADE
from hive.protocol.consensus.service import Propose, SubmitCharter
from hive.protocol.policy.held_writes import HeldDraft, HeldWrite
from hive.protocol.policy.proposals import policy_proposal, signed_vote
from simulations.peers.governance.charters import enable
from tests.support.protocol.peer_federation import found, key
from tests.support.protocol.peer_world import World


class Governed(World):
    """acme has `eu`, the only voter, and `us`; bell has `bell` in the EU. Each has an agent."""

    def __init__(self, law=None):
        super().__init__(found("acme", "bell", threshold=1))
        self.agents, self.boots = {}, 1
        self.eu = self.start("acme-eu", "eu-west", law=law)
        self.us = self.start("acme-us", "us-east", law=law)
        self.bell = self.start("bell-eu", "eu-west", law=law)
        self.run(5)
        record = self.eu.peer.core.trust.signed(self.eu.peer.core.own.record)
        self.ask(self.eu, SubmitCharter(enable(self.federation, [record])))
        self.until(lambda: len(self.bell.peer.governance.log.members.nodes) == 3)

    def start(self, name, region, **options):
        org = name.partition("-")[0]
        agent = self.agents[name] = self.federation.orgs[org].agent(f"{name}-agent")
        node = self.add(org, name, region, (agent,), is_issuer=True, **options)
        self.join_all(next(iter(self.nodes.values())), node)
        return node

    def restart(self, node):
        self.stop(node)
        self.run(0.1)
        self.boots += 1
        region = node.peer.core.own.region
        return self.start(node.name, region, store=node.store, boot=self.boots, is_recovered=True)

    def isolate(self, node):
        self.partition([node], [each for each in self.nodes.values() if each is not node])

    def until(self, condition, seconds=120):
        end_us = self.now_us + seconds * 10**6
        while not condition():
            assert self.now_us < end_us, "the condition never held"
            self.run(0.05)

    def answer(self, node, request):
        self.until(lambda: request in node.answers)
        return node.answers[request]

    def submit(self, node, kind, payload):
        """Returns the voters' refusal, or ""."""
        return self.answer(node, self.ask(node, Propose(kind, payload))).outcome.refusal

    def proposal(self, namespace, settings=""):
        source = f'namespace = "{namespace}"\n{settings}'
        return policy_proposal(self.eu.peer.core, source, self.now(self.eu))

    def propose(self, namespace, settings=""):
        proposal = self.proposal(namespace, settings)
        if (protocol := parse(proposal.source).protocol) > self.eu.peer.core.policies.protocol:
            assert self.submit(self.eu, UPGRADE, bytes([protocol])) == ""
        assert self.submit(self.eu, PROPOSE, proposal.to_body()) == ""
        return proposal.id

    def ballot(self, node, id, *, as_agent=False, approves=True):
        org, agent = self.federation.orgs[node.name.partition("-")[0]], self.agents[node.name]
        record, signer = (
            (agent, key(agent.record.name)) if as_agent else (org.issuer, org.issuer_key)
        )
        return signed_vote(id, node.peer.core.trust.chain_of(record.id), signer, approves=approves)

    def vote(self, node, id, **options):
        return self.submit(node, VOTE, self.ballot(node, id, **options).to_body())

    def state(self, id, node=None):
        return (node or self.eu).peer.policy.approvals.actions[id].state

    def enact(self, namespace, settings=""):
        id = self.propose(namespace, settings)
        assert self.vote(self.eu, id) == ""
        self.until(lambda: self.state(id) == "active")
        self.run(0.5)
        return id

    def write(self, node, namespace, *texts):
        agent, texts = self.agents[node.name], texts or ("otter",)
        return self.answer(node, self.remember(node, agent, *texts, namespace=namespace))

    def hits(self, node, prefix):
        return self.answer(node, self.recall(node, self.agents[node.name], "otter", prefix)).hits

    def request_write(self, node, namespace, text="secret otter"):
        agent = node.peer.core.trust.chain_of(self.agents[node.name].id)
        draft = Draft(Kind.MEMORY, MemoryBody(bytes(32), text, "", (), 0, 0))
        held = HeldDraft(int(draft.kind), draft.body.to_body())
        proposal = Proposal(
            node=node.peer.core.own.inception,
            proposer=Party(agent.org, agent.org_name, agent.name),
            record=agent.leaf,
            at_ms=self.now(node).wall_us // 1000,
            namespace=namespace,
            author=agent.identity,
            writes=(held.ref,),
        )
        self.answer(node, self.ask(node, HeldWrite(proposal, 0, (held,))))
        assert b"otter" not in proposal.to_body()
        assert self.submit(node, PROPOSE, proposal.to_body()) == ""
        return proposal.id


def holds(node, ids):
    return all((held := node.store.delta(id)) and held.delta.body for id in ids)
