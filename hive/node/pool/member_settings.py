"""Tracks the settings in which the members differ, as they do while a change rolls through.

Each node reads under its own settings. But every member stores every write, so the primary accepts
only what the settings of all members allow.

A node sends its settings just before each `Hello` and each forwarded call, unless the receiver's
traits show that it has the same. So a `Hello` that comes alone withdraws the earlier settings.
"""

from __future__ import annotations

from dataclasses import asdict, fields, replace
from functools import lru_cache

from hive.errors import ConfigError, MalformedFrame
from hive.node.config import NodeConfig
from hive.node.pool.channel import Channel
from hive.node.pool.traits import differences
from hive.policy.regions import intersect
from hive.protocol.certified_log.quorum import VOTER_COUNT_MAX
from hive.protocol.pool.membership import Membership
from hive.protocol.pool.messages import Hello, Phase, Settings
from hive.wire.ids import PeerId


class MemberSettings:
    def __init__(self, own: NodeConfig, membership: Membership, channel: Channel) -> None:
        self._own = own
        self._message = Settings(*(getattr(own, field.name) for field in fields(Settings)))
        self._membership = membership
        self._channel = channel
        self._current: dict[PeerId, NodeConfig] = {}
        self._sent_since_hello: set[PeerId] = set()
        channel.listen(Settings, self._received)

    def of(self, peer: PeerId) -> NodeConfig:
        """This node's settings, with that member's values for those that it has sent."""
        return self._current.get(peer, self._own)

    def of_others(self) -> list[NodeConfig]:
        """The settings of the members that may differ from this node."""
        members = self._membership.peers
        return [settings for peer, settings in self._current.items() if peer in members]

    def common_regions(self, namespace: str) -> tuple[str, ...]:
        """The regions that the members with other `residency` rules all allow. Empty means all."""
        others = (other for other in self.of_others() if other.residency != self._own.residency)
        return intersect(other.rules().regions(namespace) for other in others)

    def differences(self) -> list[str]:
        """Names each member that differs from this node, and those settings."""
        found = []
        for member in self._membership.members:
            if hello := self._membership.last_hello(member.peer):
                names = list(differences(self._membership.traits, hello.traits))
                if set(self.of(member.peer).refuse_credentials) != set(
                    self._own.refuse_credentials
                ):
                    names.append("refuse_credentials")
                if names:
                    found.append(f"{member.name} differs in {', '.join(names)}")
        return found

    def send_to(self, peer: PeerId) -> None:
        hello = self._membership.last_hello(peer)
        # `refuse_credentials` is not among the traits.
        if hello and (self._own.refuse_credentials or hello.traits != self._membership.traits):
            self._channel.tell(peer, self._message)

    def greeted(self, peer: PeerId, hello: Hello | None) -> None:
        if peer not in self._sent_since_hello or hello is None or hello.phase == Phase.STOPPED:
            self._current.pop(peer, None)
        self._sent_since_hello.discard(peer)

    def _received(self, peer: PeerId, message: Settings) -> None:
        self._current[peer] = _overridden(self._own, message)
        self._sent_since_hello.add(peer)


@lru_cache(maxsize=VOTER_COUNT_MAX)
def _overridden(own: NodeConfig, message: Settings) -> NodeConfig:
    try:
        return replace(own, **asdict(message))
    except ConfigError as error:
        raise MalformedFrame(f"a member of the pool sent invalid settings: {error}") from None
