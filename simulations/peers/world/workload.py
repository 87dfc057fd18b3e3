"""User actions, planned as data before the run starts."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field, fields, replace
from fractions import Fraction
from itertools import cycle
from typing import Any, Final

from hive.errors import ConfigError
from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import TEXT_BYTES_MAX, ForgetBody, MemoryBody
from hive.memory.deltas.delta import Kind
from hive.protocol.commands import AdmitRecords, Author, Authored, Recall
from hive.trust.envelope import Signed
from hive.trust.records import AgentRecord
from hive.wire.clock import SECOND_US
from hive.wire.ids import Inception
from hive.wire.randomness import Stream

from .case_fields import build_checked
from .federation import COMMONS
from .nodes import Node
from .simulation import World

SALT_BYTES: Final = 32
WRITE_RATE_MAX: Final = 100_000
BURST_US: Final = SECOND_US
BURST_DELIVERY_COUNT: Final = 600
"""A burst's writes times the nodes, which is what it costs to simulate."""
WORDS: Final = ("aurora", "basalt", "cedar", "delta", "ember", "fjord", "glacier", "harbour")


@dataclass(frozen=True, slots=True, kw_only=True)
class UserAction(ABC):
    """A user action at one node. It is skipped if the node is down."""

    at_us: int
    node: int
    agent_index: int = field(default=0, repr=False)
    """Above 0 for the agent of an absent node. A run sets it, so case files do not have it."""

    def agent_at(self, node: Node) -> Inception:
        """The agent that acts."""
        return Inception(node.identity.agents[self.agent_index].record.inception)

    @abstractmethod
    def do(self, world: World, node: Node) -> None:
        """Performs the action."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Remember(UserAction):
    """The node's agent remembers texts, in its organisation's namespace or the commons."""

    number: int
    count: int = 1
    is_common: bool = True
    namespace: str = ""
    """If set, this namespace is used, whatever `is_common` says."""
    text_bytes: int = 0
    """A shorter text is padded to this size."""

    def __post_init__(self) -> None:
        if self.text_bytes > TEXT_BYTES_MAX:
            raise ConfigError(f"text_bytes must be at most {TEXT_BYTES_MAX}")

    def namespace_at(self, node: Node) -> str:
        return self.namespace or _namespace(node, self.is_common)

    def do(self, world: World, node: Node) -> None:
        self._write(world, node, self.agent_at(node))

    def _write(self, world: World, node: Node, agent: Inception) -> None:
        texts = [
            f"{WORDS[(self.number + n) % len(WORDS)]} note {self.number}.{n}".ljust(self.text_bytes)
            for n in range(self.count)
        ]
        drafts = tuple(
            Draft(Kind.MEMORY, MemoryBody(_salt(text), text, "test", (), 0, 0)) for text in texts
        )
        world.ask(node, Author(agent, self.namespace_at(node), drafts))


@dataclass(frozen=True, slots=True, kw_only=True)
class RememberAsNewAgent(Remember):
    """An agent that no other node knows yet makes its first write."""

    def agent(self, world: World, node: Node) -> Signed[AgentRecord]:
        return world.federation.orgs[node.identity.org].agent(f"newcomer-{self.number}")

    def do(self, world: World, node: Node) -> None:
        agent = self.agent(world, node)
        key = world.federation.orgs[node.identity.org].key(agent.record.name)
        node.custody.by_digest[key.public.digest] = key
        world.ask(node, AdmitRecords((agent.to_bytes(),)))
        self._write(world, node, Inception(agent.record.inception))


@dataclass(frozen=True, slots=True, kw_only=True)
class ForgetOwn(UserAction):
    """The node's agent forgets one of its own acknowledged memories.

    Only its own, so that a later `Revoke` cuts off the memory together with the forget. Another
    agent's memory would stay forgotten only on the nodes that saw the forget. That is a documented
    exception to P9, and would fail the convergence check.
    """

    number: int
    is_common: bool = True
    namespace: str = ""

    def do(self, world: World, node: Node) -> None:
        namespace = self.namespace or _namespace(node, self.is_common)
        held = [
            id
            for answer in node.answers.values()
            if isinstance(answer, Authored)
            for id in answer.ids
            if (kept := node.store.delta(id)) is not None
            and kept.delta.header.kind == Kind.MEMORY
            and kept.delta.header.author == self.agent_at(node)
            and kept.delta.header.namespace == namespace
        ]
        if held:
            target = held[self.number % len(held)]
            body = ForgetBody(_salt(f"forget {self.number}"), (target,), "test")
            draft = Draft(Kind.FORGET, body)
            world.ask(node, Author(self.agent_at(node), namespace, (draft,)))


@dataclass(frozen=True, slots=True, kw_only=True)
class RecallText(UserAction):
    """The node's agent searches for one of `WORDS`."""

    number: int

    def do(self, world: World, node: Node) -> None:
        text = WORDS[self.number % len(WORDS)]
        world.recall(node, Recall(self.agent_at(node), text, "", 10))


@dataclass(frozen=True, slots=True, kw_only=True)
class Revoke(UserAction):
    """An organisation's issuer revokes the agent of node `of`."""

    of: int

    def do(self, world: World, node: Node) -> None:
        world.ask(node, AdmitRecords((self.revocation(world),)))

    def revocation(self, world: World) -> bytes:
        """The signed revocation record."""
        ended = world.nodes[self.of].identity
        return world.federation.orgs[ended.org].revocation(ended.agents[0], self.at_us)


def _namespace(node: Node, is_common: bool) -> str:
    return f"{COMMONS if is_common else node.identity.org}/notes"


def _salt(text: str) -> bytes:
    return text.encode().ljust(SALT_BYTES, b"-")[:SALT_BYTES]


@dataclass(frozen=True, slots=True, kw_only=True)
class UserConfig:
    """The number of user actions in a run. Their times are drawn uniformly."""

    write_count: int = 20
    """Write commands, each with up to `batch_count_max` texts."""
    write_rate: float = 0.0
    """Write commands per second in the whole federation. Above 0, it replaces `write_count`."""
    authors: int = 0
    """If above 0, this many nodes write in turn. Otherwise each write draws its node."""
    shared_percent: int = 50
    """The share of writes that go to the commons. The others stay within their organisation."""
    new_agent_percent: int = 0
    """The share of writes that are the first of a new agent."""
    shared_namespaces: int = 1
    """The writes to the commons take this many namespaces in turn."""
    batch_count_max: int = 4
    """The most texts in one command."""
    memory_bytes: int = 0
    """The size of each text. A text has at least the 15 to 20 bytes that make it unique."""
    forget_count: int = 3
    recall_count: int = 3
    """Commands to forget one of the agent's own memories, and to recall."""
    revoke_count: int = 0
    """Agents that their issuer revokes."""
    question_count: int = 0
    """Federation-wide recalls."""

    def __post_init__(self) -> None:
        for name in ("write", "forget", "recall", "revoke", "question"):
            if getattr(self, f"{name}_count") < 0:
                raise ConfigError(
                    f"{name}s must not be negative", hint="this is the total for the whole run"
                )
        if self.batch_count_max < 1:
            raise ConfigError("batch_count_max must be at least 1")
        if not 0 <= self.memory_bytes <= TEXT_BYTES_MAX:
            hint = "this is the size of one memory's text, which hive limits"
            raise ConfigError(f"memory_bytes must be between 0 and {TEXT_BYTES_MAX}", hint=hint)
        if not 0 <= self.write_rate <= WRITE_RATE_MAX:
            hint = "this is the number of writes per second in the whole federation"
            raise ConfigError(f"write_rate must be between 0 and {WRITE_RATE_MAX}", hint=hint)
        if self.authors < 0:
            raise ConfigError("authors must not be negative", hint="0 lets every node write")
        for name in ("shared_percent", "new_agent_percent"):
            if not 0 <= getattr(self, name) <= 100:
                raise ConfigError(f"{name} must be between 0 and 100")
        if self.shared_namespaces < 1:
            raise ConfigError("shared_namespaces must be at least 1")

    def writes_in(self, span_us: int) -> int:
        """The number of write commands in an inject phase of this length."""
        return round(self.write_rate * span_us / SECOND_US) if self.write_rate else self.write_count


def draw_user_actions(
    seed: bytes,
    config: UserConfig,
    orgs: tuple[str, ...],
    node_count: int,
    span: tuple[int, int],
    *,
    bound: tuple[str, ...] = (),
    issuers: Sequence[int] = (),
) -> tuple[UserAction, ...]:
    """Draws a seed's user actions, in time order.

    Every second write or forget goes to one of the region-restricted prefixes in `bound`. `issuers`
    has the number of each node's issuer; by default, organisations are assigned in turn.
    """
    stream = Stream(seed, "users")
    first_us, last_us = span
    shared = Fraction(config.shared_percent, 100)

    def when() -> int:
        return first_us + stream.below(last_us - first_us)

    writes = [
        Remember(
            at_us=when(),
            node=stream.below(node_count),
            number=number,
            count=1 + stream.below(config.batch_count_max),
            is_common=stream.below(shared.denominator) < shared.numerator,
            text_bytes=config.memory_bytes,
        )
        for number in range(config.writes_in(last_us - first_us))
    ]
    deeds: list[UserAction] = [_varied(write, config) for write in writes]
    if config.authors:
        authors = cycle(Stream(seed, "authors").sample(range(node_count), config.authors))
        deeds.sort(key=lambda deed: deed.at_us)
        deeds = [replace(deed, node=next(authors)) for deed in deeds]
    for number in range(config.forget_count):
        is_common = stream.below(2) == 0
        node = stream.below(node_count)
        deeds.append(ForgetOwn(at_us=when(), node=node, number=number, is_common=is_common))
    for number in range(config.recall_count):
        deeds.append(RecallText(at_us=when(), node=stream.below(node_count), number=number))
    if bound:
        deeds = [_restricted(deed, number, bound) for number, deed in enumerate(deeds)]
    for of in stream.sample(range(node_count), config.revoke_count):
        deeds.append(Revoke(at_us=when(), node=issuers[of] if issuers else of % len(orgs), of=of))
    return tuple(sorted(deeds, key=lambda deed: (deed.at_us, deed.node, repr(deed))))


def burst_write_count(node_count: int) -> int:
    return max(1, BURST_DELIVERY_COUNT // node_count)


def draw_burst(
    seed: bytes, node_count: int, span: tuple[int, int], first_number: int
) -> list[UserAction]:
    """Single writes to the commons in the first `BURST_US` of the span, a fourth by new agents."""
    stream = Stream(seed, "burst")
    from_us, until_us = span
    count = burst_write_count(node_count)
    return [
        (Remember if stream.below(4) else RememberAsNewAgent)(
            at_us=from_us + turn * min(BURST_US, until_us - from_us) // count,
            node=stream.below(node_count),
            number=first_number + turn,
        )
        for turn in range(count)
    ]


def _varied(write: Remember, config: UserConfig) -> Remember:
    """Spreads namespaces and new agents evenly over the writes, whose times are random."""
    if write.is_common and (turn := write.number % config.shared_namespaces):
        write = replace(write, namespace=f"{COMMONS}/notes-{turn}")
    is_new = write.number * config.new_agent_percent % 100 < config.new_agent_percent
    return RememberAsNewAgent(**asdict(write)) if is_new else write


def _restricted(deed: UserAction, number: int, bound: tuple[str, ...]) -> UserAction:
    if number % 2 or not isinstance(deed, Remember | ForgetOwn):
        return deed
    return replace(deed, namespace=f"{bound[number // 2 % len(bound)]}/notes")


_BY_NAME: Final = {
    cls.__name__: cls for cls in (Remember, RememberAsNewAgent, ForgetOwn, RecallText, Revoke)
}


def plain(deed: UserAction) -> dict[str, Any]:
    """The action as JSON data."""
    return {
        "kind": type(deed).__name__,
        **{each.name: getattr(deed, each.name) for each in fields(deed) if each.repr},
    }


def parse(data: dict[str, Any]) -> UserAction:
    """Parses an action from JSON data. Raises `ConfigError` if it is invalid."""
    cls = _BY_NAME.get(str(data.get("kind")))
    if cls is None:
        raise ConfigError(f"unknown action {data.get('kind')}")
    if "agent_index" in data:
        raise ConfigError(f"{cls.__name__} has no agent_index")
    deed: UserAction = build_checked(
        cls, {name: value for name, value in data.items() if name != "kind"}
    )
    return deed
