"""Whole peers in virtual time, with the node's aggregator and OpenDP behind them."""

from dataclasses import replace
from itertools import count
from types import SimpleNamespace

import trio

from hive.memory.deltas.authoring import Draft
from hive.memory.deltas.bodies import Content, body_for
from hive.memory.deltas.delta import Kind
from hive.node.facades.all import Facades
from hive.policy.grants import RHO_UNITS, Loss
from hive.protocol import events as ev
from hive.protocol.aggregates.asker import Aggregate
from hive.protocol.aggregates.holder import Compute, Computed
from hive.protocol.aggregates.messages import (
    AggregateRequest,
    AggregateResponse,
    Charge,
    Figures,
    Query,
    Voucher,
)
from hive.protocol.commands import Author
from hive.wire.schema import label_of_untrusted
from tests.support.node.builders import make_aggregator
from tests.support.policy.policy_world import Governed
from tests.support.protocol.peer_federation import key


def grant(rho=3, unit="memory", **more):
    settings = {"org": "bell", "rho": rho, "unit": unit, **more}
    return "[[aggregates]]\n" + "".join(f"{k} = {v!r}\n" for k, v in settings.items())


class Private(Governed):
    """bell asks; `eu` and `us` hold. It records the holders' `responses` and `computed` jobs."""

    def __init__(self):
        self.responses, self.aggregators, self.salts = [], {}, count()
        self.computed = []
        super().__init__()
        self.budgets, self.org = self.eu.peer.aggregates.budgets, self.bell.peer.core.own.org

    def _perform_one(self, node, effect):
        if isinstance(effect, Compute):
            self.computed.append(effect)
            if effect.is_trial and node.peer in self.aggregators:  # only the first, to save time
                self.ask(node, Computed(effect.ticket, Figures((), 0)))
                return
            driver = SimpleNamespace(peer=node.peer, store=node.store)
            driver.facades = Facades(driver)
            aggregator = self.aggregators.setdefault(node.peer, make_aggregator(driver))
            self.ask(node, Computed(effect.ticket, trio.run(aggregator.compute, effect)))
            return
        if (
            isinstance(effect, ev.SendFrame)
            and label_of_untrusted(effect.payload) == AggregateResponse.LABEL
        ):
            self.responses.append(AggregateResponse.from_body_untrusted(effect.payload))
        super()._perform_one(node, effect)

    def salt(self):
        return next(self.salts).to_bytes(32)

    def store(self, namespace, sources, tags=()):
        bodies = (body_for(Content("otter", source, tags), self.salt()) for source in sources)
        drafts = tuple(Draft(Kind.MEMORY, body) for body in bodies)
        author = Author(self.agents["acme-eu"].record.inception, namespace, drafts)
        ids = self.answer(self.eu, self.ask(self.eu, author)).ids
        self.until(lambda: all(map(self.us.store.has, ids)))

    def spent(self, prefix="acme/x"):
        return self.budgets.spent(self.org, prefix).rho / RHO_UNITS

    def aggregate(self, prefix="acme/x", rho=1, delta=0, **fields):
        """The figures, or the first holder's reason."""
        query = Query(**{"salt": self.salt(), "namespace": prefix, **fields})
        agent, cost = self.agents["bell-eu"].record.inception, Loss(rho * RHO_UNITS, delta)
        request = self.ask(self.bell, Aggregate(agent, query, prefix, cost, 30 * 10**6))
        attempts = self.answer(self.bell, request).attempts
        return next((each.figures for each in attempts if each.figures), attempts[0].reason)

    def request(self, signer="bell-eu", fields=(), **changes):
        """A request made without the asker's checks. `changes` apply to its voucher."""
        agent = self.agents[signer]
        query = Query(**{"salt": self.salt(), "namespace": "acme/x", **dict(fields)})
        voucher = Voucher(
            org=self.org,
            leaf=agent.id,
            asker=self.bell.peer.core.own.peer,
            namespace="acme/x",
            epoch=self.budgets.epoch("acme/x"),
            rho=RHO_UNITS,
            delta=0,
            query=query.id,
            at_ms=self.now(self.bell).wall_us // 1000,
        )
        voucher = replace(voucher, **changes)
        signature = key(agent.record.name).sign(Voucher.LABEL, voucher.id)
        return AggregateRequest(Charge(voucher, signature), query, 10**7)

    def put(self, *deliveries):
        """Delivers (holder, request) pairs from bell at one instant; returns the responses."""
        self.responses = []
        for holder, request in deliveries:
            frame = ev.FrameReceived(self.bell.peer.core.own.peer, request.to_body())
            self._put(0, holder.peer.core.own.peer, frame)
        self.until(lambda: len(self.responses) == len(deliveries))
        return self.responses
