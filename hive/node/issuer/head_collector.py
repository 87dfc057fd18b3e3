"""Asks the holders for their log heads before this node makes a seal, and reports the outcome."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

import trio

from hive.errors import StateError
from hive.node.peer_cache import PeerCache
from hive.node.presentation.labels import NodeLabels
from hive.node.presentation.views import View
from hive.node.runtime.driver import Driver
from hive.protocol.roster.members import Member
from hive.protocol.seals.head_collection import CollectedHeads, CollectHeads
from hive.trust.records import (
    AgentRecord,
    IssuerRecord,
    NodeRecord,
    OrgRecord,
    RevocationRecord,
    SealEntry,
)
from hive.trust.revocation import RETIRED, ROTATED
from hive.trust.seals.head_tree import HeadPage
from hive.wire.clock import SECOND_US
from hive.wire.ids import Inception, peer_id

WAIT_S: Final = 5
POLL_S: Final = 0.05
NAMED_COUNT_MAX: Final = 16
"""The most holders that a warning names. The JSON result lists all of them."""


class HeadCollector:
    """Collects log heads from holders. Call `collect` before signing or proposing any seal."""

    def __init__(self, driver: Driver, is_online: Callable[[], bool], peers: PeerCache) -> None:
        self._driver, self._is_online, self._peers = driver, is_online, peers

    async def collect(
        self,
        subject: AgentRecord | NodeRecord | IssuerRecord | OrgRecord,
        reason: str,
        wait_s: int = WAIT_S,
        kept: Sequence[bytes] = (),
        wait_s_max: int = 3_600,
    ) -> CollectedHeads:
        """Asks the holders for the subject's log heads, and waits up to `wait_s` for all answers.

        With many logs, holders that keep answering get up to `wait_s_max` more. An offline node
        asks nobody.
        """
        ends_at = trio.current_time() + wait_s
        await self.await_peers(wait_s / 2)
        left_us = max(1, int((ends_at - trio.current_time()) * SECOND_US))
        command = CollectHeads(
            Inception(subject.inception),
            is_agent=isinstance(subject, AgentRecord),
            timeout_us=left_us if self._is_online() else 0,
            is_key_safe=reason in (RETIRED, ROTATED),
            kept=tuple(kept),
            total_us_max=wait_s_max * SECOND_US,
            asks_subject=reason == RETIRED and self._is_running(subject),
        )
        answer = await self._driver.ask(command)
        if not isinstance(answer, CollectedHeads):
            raise StateError("the node stopped while it asked the holders", hint="try again")
        if warnings := self.warnings(answer):
            subject_id = subject.inception.hex()
            self._driver.log.write(
                "warning", "seal_incomplete", subject=subject_id, reason=warnings
            )
        return answer

    def _is_running(self, subject: object) -> bool:
        """Whether it is a node with a link to this one."""
        facades = self._driver.facades
        if not isinstance(subject, NodeRecord):
            return False
        return facades.network.is_connected(peer_id(Inception(subject.inception), facades.own.org))

    async def seal(
        self,
        subject: AgentRecord | NodeRecord | IssuerRecord | OrgRecord,
        collected: CollectedHeads,
    ) -> list[SealEntry]:
        """The seal of the subject's logs, from this node's heads and the collected ones."""
        return await self._driver.facades.seals.make(subject, collected)

    def fitted(self, draft: RevocationRecord) -> tuple[RevocationRecord, tuple[HeadPage, ...]]:
        """The revocation to sign, and its pages if the seal is too large for the record."""
        return self._driver.facades.seals.fitted(draft)

    async def await_peers(self, wait_s: float) -> None:
        """Gives a node that has just started, and so knows few others, time to find them."""
        if (
            self._is_online()
            and not self._driver.facades.network.has_joined
            and self._peers.greeted
        ):
            with trio.move_on_after(wait_s):
                await self._until_joined()

    async def _until_joined(self) -> None:
        while True:
            await trio.sleep(POLL_S)
            if self._driver.facades.network.has_joined:
                return

    def report(self, collected: CollectedHeads) -> View:
        """The result fields that every operation that makes a seal returns."""
        labels = NodeLabels(self._driver.facades.trust)
        return {
            "holders_answered": len(collected.answered),
            "holders_unanswered": [
                {**self._described(each.member, labels), "state": each.state}
                for each in collected.unanswered
            ],
            "orgs_without_known_nodes": list(collected.unknown_orgs),
            "warnings": self.warnings(collected),
        }

    def warnings(self, collected: CollectedHeads) -> list[str]:
        """Warnings for the operator about writes that the seal may be missing."""
        found, labels = list[str](), NodeLabels(self._driver.facades.trust)
        if missing := collected.unanswered:
            names = [
                "{name} of {org_name} ({0})".format(
                    state.replace("_", " "), **self._described(member, labels)
                )
                for member, state in missing[:NAMED_COUNT_MAX]
            ]
            names += [f"{len(missing) - len(names)} more"] if len(missing) > len(names) else []
            why = "" if self._is_online() else ", because this node is not running (`hive up`)"
            found.append(
                f"no list of writes came from {', '.join(names)}{why}: writes that only "
                "they hold are cut off; see `hive cut-off list` once they are back"
            )
        if collected.unknown_orgs:
            found.append(
                f"no node of {', '.join(collected.unknown_orgs)} is known here, so none was asked"
            )
        if collected.unconfirmed_count:
            found.append(
                f"{collected.unconfirmed_count} logs that this node cannot verify have entries "
                "that too few holders confirm; these are cut off"
            )
        return found

    def _described(self, member: Member, labels: NodeLabels) -> View:
        trust = self._driver.facades.trust
        chains = (trust.chain_of(each.id) for each in trust.records_of(OrgRecord))
        org_name = next((each.org_name for each in chains if each and each.org == member.org), "")
        return {
            "name": labels.label(member.org, member.name, member.node),
            "org_name": org_name,
            "node": member.node.hex(),
        }
