"""Decides what a retirement does, what stands in its way, and what it may lose."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from hive.api.retirement.names import label_of, named
from hive.errors import ConfigError, StateError
from hive.memory.durability import shortfall
from hive.node import clocks
from hive.node.concurrency.waiting import until
from hive.node.home import ISSUER, ORG, ROOT
from hive.node.inventory.items import Retire
from hive.node.inventory.stored import items_that
from hive.node.node import Node
from hive.node.presentation.labels import NodeLabels, listed_names
from hive.node.retirement.holdings import Holder, Survey
from hive.node.retirement.messages import Action, Step
from hive.protocol.certified_log.quorum import quorum_size
from hive.protocol.roster.members import Member
from hive.trust.identity.clones import Source, clones_in, descends
from hive.trust.identity.standbys import has_standby_mark, is_full_standby
from hive.trust.revocation import RETIRED
from hive.wire.ids import Inception, PeerId, peer_id

DETECTION_S: Final = 45
POLL_S: Final = 0.5


class Plan:
    """`to` names the successor; "" chooses one. The subject's clones end too, except `kept`."""

    def __init__(
        self, node: Node, subject: Member, survey: Survey, to: str, kept: Sequence[bytes]
    ) -> None:
        self.node = node
        self.subject = subject
        self.name = self.label(subject)
        self._survey = survey
        self._log = node.governance.status()
        self.target = self._log.target
        source = Source(subject.node, subject.generation)
        clones = clones_in(node.trust, subject.org)
        ending = {clone.inception for clone in clones if descends(clone, source, RETIRED, kept)}
        ending.add(subject.node)
        self._others = [
            holder
            for holder in survey.answered
            if holder.member.node not in ending and not holder.holdings.is_draining
        ]
        answer = survey.find(subject.node)
        self.is_running = answer is not None
        self.is_own = subject.node == node.own.inception
        self.is_voter = self._votes(subject)
        self.is_standby = self._has_mark(subject)
        self.standbys = [member for member, _ in self._others if self._is_standby(member)]
        self.issuers = [member for member, held in self._others if ISSUER in held.keys]
        self._keys = set(answer.holdings.keys if answer else ())
        self._sole_keys = self._keys.difference(*(held.keys for _, held in self._others))
        self._to = to
        self.successor = self._named_successor(to) if to else self._default_successor()
        self.moves_agents = False
        self.obstacles: list[str] = []
        self.left_behind: list[str] = []
        self.vote_obstacles = list(self._vote_obstacles())
        self.can_move_vote = not self.vote_obstacles
        entry = node.roster.find(subject.node)
        self._is_revoked = bool(entry and entry.is_retired)
        self.leaves_vote = bool(self.vote_obstacles and kept) and not (
            self.is_running or self._is_revoked
        )
        """A restored node has taken this one's place, so keeping this one saves no quorum. The
        restored node's private writes need the revocation, and must not wait for the voters."""
        self.step = Step(
            attempt=clocks.entropy(16),
            subject=subject.node,
            successor=self.successor.node if self.successor else b"",
            running=tuple(member.node for member, _ in self._others),
            kept=tuple(kept),
        )

    def label(self, member: Member) -> str:
        return NodeLabels(self.node.trust).label(member.org, member.name, member.node)

    # The successor.

    def _named_successor(self, to: str) -> Member:
        nodes = {entry.member.node for entry in named(self.node, to)} - {self.subject.node}
        if not nodes:
            raise ConfigError(f"{self.name} cannot succeed itself", hint="name another with --to")
        found = [member for member, _ in self._others if member.node in nodes]
        if not found:
            hint = "a successor must be running and unrevoked"
            raise StateError(f"{to} does not answer", hint=hint)
        if len(found) > 1:
            hint = f"give a label: {', '.join(map(label_of, found))}"
            raise StateError(f"{len(found)} nodes are named {to}", hint=hint)
        return found[0]

    def _default_successor(self) -> Member | None:
        """Keys go unasked only to a standby that this node invited: a thief can mark others."""
        subject = self.subject
        role = self.node.identity.issuer_service.standby_role.stored
        invited = [recipient.node for recipient in role.recipients]

        def may_succeed(holder: Holder) -> bool:
            if self._sole_keys and self.is_own:
                return holder.member in self.standbys and holder.member.node in invited
            return holder.member in self.issuers or holder.member.name == subject.name

        def rank(member: Member) -> tuple[bool, bool, bool, str]:
            # It prefers a node that can take the vote and, in a repeat, one that has taken it.
            is_misfit = self._votes(member) == self.is_voter
            is_remote = member.region != subject.region
            if not (self.is_voter or self.is_standby):  # its histories may be bound to its region
                return member.name != subject.name, is_remote, is_misfit, member.name
            return member.name != subject.name, is_misfit, is_remote, member.name

        candidates = (holder.member for holder in self._others if may_succeed(holder))
        return min(candidates, key=rank, default=None)

    def _votes(self, member: Member) -> bool:
        return any(voter.node == member.node for voter in self.target.voters)

    def _has_mark(self, member: Member) -> bool:
        chain = self.node.trust.node_chain(member.node)
        return chain is not None and has_standby_mark(chain.capabilities)

    def _is_standby(self, member: Member) -> bool:
        return is_full_standby(self.node.trust, member.org, member.node)

    @property
    def new_voters(self) -> list[Inception]:
        nodes = [voter.node for voter in self.target.voters if voter.node != self.subject.node]
        if self.successor and not self._votes(self.successor):
            nodes.append(self.successor.node)
        return nodes

    @property
    def moves_keys(self) -> bool:
        return self.is_own and bool(self._keys - {ISSUER}) and self._successor_takes_keys()

    def _successor_takes_keys(self) -> bool:
        return self.successor in self.standbys and bool(self._sole_keys or self._to)

    def steps(self) -> Iterator[str]:
        successor = self.label(self.successor) if self.successor else ""
        moves_vote = self.is_voter and self.can_move_vote
        if moves_vote and len(self.new_voters) < len(self.target.voters):
            yield f"Remove its vote, which leaves {len(self.new_voters)} voters"
        elif moves_vote:
            yield f"Give its vote to {successor}"
        if self._is_revoked:
            return
        if self.is_running:
            yield "Stop its writes, and wait until other nodes have all its data"
        else:
            yield "Collect its writes from the running holders"
        if self.is_running and self.is_standby and self.standbys:
            yield f"Update the agents and tokens on {listed_names(map(self.label, self.standbys))}"
        if self.moves_agents:
            yield f"Move its agents and tokens to {successor}"
        if self.moves_keys:
            yield f"Give its keys ({_key_names(self._keys)}) to {successor}"
        clones = ", but not the nodes that were restored from it" if self.step.kept else ""
        yield f"Revoke it for good{clones}"

    def vote_stays(self, reason: str) -> str:
        """Says that the revoked node is still among the voters."""
        command = f"`hive retire {label_of(self.subject)}`"
        return f"{self.name} stays a voter until {command} moves its vote: {reason}"

    # Obstacles.

    async def check(self, detection_s: float = DETECTION_S) -> None:
        """Fills `obstacles`, also with those that only the retiring node knows."""
        node = self.node
        self.obstacles = list(self._key_obstacles())
        if not self.leaves_vote:
            self.obstacles += self.vote_obstacles
        peer = peer_id(self.subject.node, self.subject.org)
        if self.is_running:
            self.obstacles += self._durability_gaps()
            found = await node.retirement.run(self.subject.node, Action.CHECK, self.step)
            self.obstacles += found.notes
            has_agents = found.has_agents or bool(self._to) or self.step.successor in self.step.kept
            self.moves_agents = has_agents and not self.is_standby and self.successor is not None
            self.left_behind += (await node.retirement.contents_of(self.subject.node)).left_behind
            return
        self.left_behind += (f"{item.contents}, if any" for item in items_that(Retire.REFUSED))
        if await self._stays_connected(peer, detection_s):
            remedy = "try again in a minute, or stop it"
            self.obstacles.append(f"{self.name} is connected, but cannot be drained: {remedy}")

    async def _stays_connected(self, peer: PeerId, detection_s: float) -> bool:
        """A stream outlasts a network cut, so `retire` waits for the failure detector."""
        network = self.node.network

        def is_gone() -> bool:
            contact = network.contact(peer)
            return not network.is_connected(peer) or bool(contact and contact.is_dead)

        await until(is_gone, POLL_S, detection_s)
        return not is_gone()

    def _key_obstacles(self) -> Iterator[str]:
        invite = "start a standby or add one with `hive invite NAME --standby`"
        only = f"no other running node has these keys of {self.name}: {_key_names(self._sole_keys)}"
        if self._sole_keys and not self.is_own:
            to = self._to or self.label(self._others[0].member)
            command = f"hive retire {self.name} --to {to}"
            yield f"{only}. Only its own operator can hand them over: run `{command}` there"
        elif ISSUER in self._sole_keys and any(self._has_mark(other) for other, _ in self._others):
            yield (
                "no standby has the current issuer key yet: try again in a minute, or see "
                "`hive doctor` on the standby"
            )
        elif self._sole_keys and not (self.moves_keys and self.issuers):
            yield f"{only}. To hand them over, {invite}, and name it with --to"
        elif self.is_running and self.is_standby and not self.standbys:
            yield f"no other running node has the agents and tokens of {self.name}: {invite}"

    def _vote_obstacles(self) -> Iterator[str]:
        if not self.is_voter:
            return
        log = self._log
        up = [voter.peer for voter in log.voters if self._is_up(voter.node)]
        down = [
            voter.name
            for voter in log.voters
            if voter.peer not in up and voter.node != self.subject.node
        ]
        start = f"start {listed_names(down)}, or " if down else ""
        voters = self.new_voters
        needed = quorum_size(len(voters), log.target.faults)
        if not log.configuration.is_quorum(up):
            yield f"the voters have no quorum: {start}recover it with `hive governance reset`"
        elif sum(map(self._is_up, voters)) < needed or len(voters) <= 3 * log.target.faults:
            yield (
                f"the running voters would be no quorum without {self.name}: {start}give its vote "
                f"to a node that has none, with `hive retire {self.name} --to NODE`"
            )

    def _is_up(self, other: bytes) -> bool:
        node = self.node
        entry = node.roster.find(Inception(other))
        if answer := self._survey.find(other):
            return other == self.subject.node or not answer.holdings.is_draining
        if entry is None or entry.is_removed:
            return False
        if entry.member.org == node.own.org:
            return False  # it was asked, and did not answer
        contact = node.network.contact(entry.peer)
        return node.network.is_connected(entry.peer) or bool(contact and not contact.is_dead)

    def _durability_gaps(self) -> Iterator[str]:
        writes = self.node.writes
        for prefix in self.node.access.policies.prefixes:
            classes = writes.durability_classes(prefix)
            copies = writes.possible_copies(prefix) if classes else []
            rest = [copy for copy in copies if copy.node != self.subject.node]
            gap = shortfall(classes, (copy for copy in rest if self._is_up(copy.node)))
            if gap and len(rest) < len(copies):
                yield (
                    f"without {self.name}, {prefix} cannot meet its durability class ({gap}): "
                    "start or add another holder"
                )

    # Losses.

    def losses(self, backed_up_keys: Collection[str] = ()) -> Iterator[str]:
        """What may exist only on a node that does not answer."""
        node = self.node
        if self.is_running:
            return
        for prefix in self._survey.elsewhere():
            is_holder = node.access.may_be_in((self.subject.region,), prefix)
            if is_holder and not self._survey.holders(prefix):
                yield f"no running node of this organisation holds {prefix}"
        if missing := self._missing_keys().difference(backed_up_keys):
            yield (
                f"no running node has these keys: {_key_names(missing)}. Unless they are kept "
                "elsewhere, pass a key backup to `hive retire --from`"
            )
        if not (self.is_standby or self.step.kept):
            yield f"the agents and tokens that only {self.name} has end with it"
        for prefix in node.governance.orderers():
            replicas = [member.node for member in node.governance.orderer_lease(prefix).replicas]
            if self.subject.node in replicas and not any(map(self._is_up, replicas)):
                yield f"no running node has the claims and the order of keys in {prefix}"
        yield from self._durability_gaps()

    def history_losses(self) -> Iterator[str]:
        """For a node that does not answer, and of which no backup was read."""
        if self.is_running or self.step.kept:
            return
        access = self.node.access
        regional = [
            prefix
            for prefix in access.rules.region_prefixes()
            if access.rules.regions(prefix) and self.subject.org in access.holders.of(prefix)
            if access.may_be_in((self.subject.region,), prefix)
        ]
        if self.is_standby and not regional:
            return
        which = f"about {listed_names(regional)} " if self.is_standby else ""
        yield (
            f"the subject cases and import history {which}that only {self.name} has. Without "
            "them, an import can bring erased people back. Pass its backup or home to `hive retire "
            "--from`, or else repeat those erasures after the next import"
        )

    def _missing_keys(self) -> set[str]:
        ledger = self.node.identity.org_requests.ledger
        keys = {ORG, f"next {ORG}", f"next {ISSUER}"}
        if any(entry.holder == ledger.org_name for entry in ledger.founded.root.record.keys):
            keys |= {ROOT, f"next {ROOT}"}
        return {key for key in keys if self.subject.may_issue and not self._survey.key_holders(key)}


def _key_names(keys: set[str]) -> str:
    """Names a next key only if its current one is not listed."""
    return ", ".join(sorted(keys - {f"next {key}" for key in keys}))
