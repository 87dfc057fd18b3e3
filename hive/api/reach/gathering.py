"""Puts questions to this node and to the holders of everything else, and reports who answered."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from itertools import filterfalse

import trio

from hive.api.calls.arguments import require_namespace
from hive.api.calls.call import Call
from hive.api.calls.drafts import refused
from hive.api.calls.results import HolderReport, PrefixReport, ReachReport
from hive.errors import ConfigError, MalformedFrame
from hive.memory.deltas.delta import Delta
from hive.node.monitoring import currency
from hive.node.presentation.labels import NodeLabels
from hive.protocol.events import Evaluate
from hive.protocol.reach.asker import Gather, Gathered
from hive.protocol.reach.holder import Findings
from hive.protocol.reach.messages import ANSWERED, STATUS_OF, enclosing
from hive.wire.clock import SECOND_US
from hive.wire.schema import Record


class Gathering:
    """One or more rounds of questions by the acting agent, under one deadline."""

    def __init__(self, call: Call, prefix: str, timeout_s: float) -> None:
        if prefix:
            require_namespace(prefix)
        call.require_key_on_node("sign a federation-wide query")
        self._call = call
        self._selection = {call.confine(prefix): True}
        self._deadline = trio.current_time() + timeout_s
        self._prefixes: dict[str, PrefixReport] = {}
        self._holders: list[HolderReport] = []
        self.local_namespaces: tuple[str, ...] = ()
        self.is_truncated = False
        self._lacks_deltas = False

    def follow_up(self, earlier: ReachReport) -> None:
        """Asks only about the prefixes that an earlier gathering got answers for."""
        self._selection = {x["prefix"]: x["status"] == ANSWERED for x in earlier["prefixes"]}

    @property
    def left_s(self) -> float:
        return max(0.0, self._deadline - trio.current_time())

    @property
    def failed_prefixes(self) -> set[str]:
        """Those that later rounds skip."""
        return {prefix for prefix, is_asked in self._selection.items() if not is_asked}

    async def ask(
        self,
        question: Record,
        time_share: float = 1.0,
        sources: tuple[str, ...] = (),
        *,
        takes_headers: bool = False,
    ) -> list[Findings]:
        """This node's findings, then each holder's. Later rounds skip the prefixes that failed.

        With `takes_headers`, the findings may have deltas without a body.
        """
        call, node = self._call, self._call.node
        try:
            payload = question.to_body()
        except MalformedFrame as error:
            hint = "shorten its filters"
            raise ConfigError(f"the query cannot be sent: {error}", hint=hint) from error
        timeout_us = int(self.left_s * time_share * SECOND_US)
        command = Gather(call.agent, question, self._selection, timeout_us, sources)
        gathered = await node.driver.ask(command)
        if not isinstance(gathered, Gathered):
            raise refused(gathered)
        self._note(gathered)
        call.granted.update(self.local_namespaces)
        self._note_held_back()
        job = Evaluate(0, question.LABEL, payload, self.local_namespaces, call.chain)
        began = trio.current_time()
        found = [await node.storage.questions.evaluators[job.kind](job)]
        self._deadline += trio.current_time() - began  # a first query builds the local index
        found += [each.findings for each in gathered.outcomes if STATUS_OF[each.reason] == ANSWERED]
        self.is_truncated |= any(each.is_truncated for each in found)
        is_shown = partial(self._is_shown, takes_headers=takes_headers)
        return [replace(each, deltas=tuple(filter(is_shown, each.deltas))) for each in found]

    def _is_shown(self, delta: Delta, *, takes_headers: bool) -> bool:
        call, header = self._call, delta.header
        retention = call.node.retention
        if delta.body:
            is_erased = retention.has_ended(header) or retention.is_hidden(delta.id)
        else:
            is_erased = not takes_headers
        return not (is_erased or call.scope.hides(header.namespace))

    def _note(self, gathered: Gathered) -> None:
        own, labels = self._call.node.own, NodeLabels(self._call.node.trust)
        names = {own.peer: own.name} | {each.peer: each.chain.name for each in gathered.outcomes}
        self.local_namespaces = tuple(
            filterfalse(self._call.scope.hides, gathered.local_namespaces)
        )
        self._selection, before = {}, dict(self._prefixes)
        for prefix, branch in gathered.branches.items():
            is_answered = STATUS_OF.get(branch.reason) == ANSWERED
            self._selection[prefix] = is_answered or branch.reason == "confidential"
            earlier = before.get(enclosing(before, prefix))
            is_local = branch.node == own.peer
            if (
                is_local
                and branch.reason == "ok"
                and currency.is_outdated(self._call.node, [prefix])
            ):
                branch = replace(branch, reason="outdated")
            if branch.reason == "ok" and earlier and earlier["reason"] != "ok":
                self._prefixes[prefix] = {**earlier, "prefix": prefix}
            elif branch.reason:
                self._prefixes[prefix] = {
                    "prefix": prefix,
                    "status": STATUS_OF[branch.reason],
                    "reason": branch.reason,
                    "node": names[branch.node] if branch.node else None,
                    "local": is_local,
                }
        for each in gathered.outcomes:
            holder: HolderReport = {
                "node": each.chain.name,
                "peer": each.peer.hex(),
                "org_name": each.chain.org_name,
                "foreign": each.chain.org != own.org,
                "region": each.chain.region,
                "status": STATUS_OF[each.reason],
                "reason": each.reason,
                "prefixes": list(each.prefixes),
            }
            if (label := labels.of(each.chain)) != each.chain.name:
                holder["label"] = label
            if holder not in self._holders:
                self._holders.append(holder)

    def _note_held_back(self) -> None:
        """No holder is asked about a namespace that this node keeps, even if it lacks deltas."""
        call = self._call
        for namespace in call.node.facades.statistics.held_back_namespaces():
            answer = self._prefixes.get(enclosing(self._prefixes, namespace))
            if answer and answer["local"] and call.may_read(namespace):
                self._lacks_deltas = True

    def report(self) -> ReachReport:
        prefixes = [self._prefixes[each] for each in sorted(self._prefixes)]
        is_answered = all(prefix["reason"] == "ok" for prefix in prefixes)
        return {
            "complete": is_answered and not self.is_truncated and not self._lacks_deltas,
            "truncated": self.is_truncated,
            "prefixes": prefixes,
            "holders": list(self._holders),
        }
