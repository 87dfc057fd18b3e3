"""acme's application: it stores orders over HTTP, erases customers, and has tokens."""

from __future__ import annotations

from functools import partial
from typing import Final

import trio

from hive.memory.deltas.receipt import parse_receipt_untrusted

from ..script import Step
from ..session import Session
from .faults import strike, victim_of
from .guarantees import PRIVATE_APP, REGIONAL_APP, RESUME_S_MAX, Guarantees, Order, Token, retry
from .http_calls import post
from .setup import APP_AGENT

PATIENCE_S: Final = 1
"""After this time without an answer, the client repeats its call."""
CROWD_COUNT: Final = 5
"""The other orders of a step with `crowd`. Each has its own namespace, and so its own log."""
FIRST_CROWD_NUMBER: Final = 50_000
"""Other steps number their extra orders from 10,000 and 20,000, and each marker must be unique."""


class Application:
    """Each step raises `HiveError` if its node refuses an operator's call."""

    def __init__(self, session: Session, guarantees: Guarantees) -> None:
        self._session = session
        self._world = session.world
        self._deployment = session.deployment
        self._guarantees = guarantees

    async def create_token(self, step: Step) -> Token:
        issuers = self._deployment.issuers
        nodes = issuers if step.node in issuers else (step.node,)
        agent = {"agent": APP_AGENT} if step.node in issuers else {}
        made = await self._world.machines[step.node].call("token_create", None, agent)
        token = Token(made["id"], made["token"], nodes)
        self._guarantees.tokens[step.number] = token
        return token

    async def read_with_token(self, step: Step) -> None:
        token = await self.create_token(step)
        for node in token.nodes if self._session.is_calm else ():
            reply = await post(self._world.machines[node], token.secret, "list", {})
            self._session.expect("S1", node, "a new token works", reply.error, "")
            self._session.touch_held(node, "token")

    async def revoke_token(self, step: Step) -> None:
        """Revokes the oldest token of the step's node, or else a new one."""
        session = self._session
        listed = {token["id"] for token in (await session.call(step.node, "token_list"))["tokens"]}
        known = (token for token in self._guarantees.tokens.values() if token.id in listed)
        token = next(known, None) or await self.create_token(step)
        unreached = (await session.call(step.node, "token_revoke", id=token.id))["unreached"]
        reached = [
            node
            for node in token.nodes
            if node in self._world.running
            if session.is_calm or self._world.node(node).own.name not in unreached
        ]
        token.revocation_copies = len(reached)
        await self._guarantees.check_refused(token, reached)
        await self._guarantees.check_revocation_spreads(token, step.node)
        session.touch_held(step.node, "token")

    async def store_order(self, step: Step) -> None:
        session = self._session
        is_regional = session.has_residency and "area" in step.options
        is_regional &= self._deployment.may_write(step.node, REGIONAL_APP)
        order = Order(step.number, REGIONAL_APP if is_regional else PRIVATE_APP)
        token = await self.create_token(step)
        self._guarantees.orders[step.number] = order
        if "strike" in step.options:
            await self._store_under_fault(step, order, token)
            return
        problem = await self._send_first(step, order, token, step.node)
        if session.is_calm:
            session.expect("H1", step.node, "an order is stored", problem, "")

    async def _send_first(self, step: Step, order: Order, token: Token, node: str) -> str:
        """Sends an order, and at the same time those of its crowd, which nobody repeats."""
        problems: list[str] = []
        orders = [order]
        for position in range(CROWD_COUNT if "crowd" in step.options else 0):
            number = FIRST_CROWD_NUMBER + CROWD_COUNT * step.number + position
            orders.append(Order(number, f"{order.namespace}/crowd-{position}"))
            self._guarantees.orders[number] = orders[-1]

        async def send(sent: Order) -> None:
            problems.append(await self._send(step, sent, token, node))

        async with trio.open_nursery() as nursery:
            for sent in orders:
                nursery.start_soon(send, sent)
        if any(self._shares_receipt(node, sent) for sent in orders[1:]):
            self._session.report.faults["grouped-writes"] += 1
        return next(filter(None, problems), "")

    def _shares_receipt(self, node: str, order: Order) -> bool:
        if not (order.copies and node in self._world.running):
            return False
        store = self._world.node(node).store
        newest = filter(None, (store.delta(head.delta) for head in store.heads(order.namespace)))
        return any(parse_receipt_untrusted(held.delta.receipt).receipt.count > 1 for held in newest)

    async def _send(self, step: Step, order: Order, token: Token, node: str) -> str:
        """Returns the error, if any."""
        arguments: dict[str, object] = {"text": order.text, "namespace": order.namespace}
        has_quorum = "durability" in step.options
        has_quorum &= len(self._deployment.owners(order.namespace)) > 1
        if has_quorum:
            arguments |= {"durability": "quorum:2", "timeout_s": 2}
        machine = self._world.machines[node]
        reply = await post(machine, token.secret, "remember", arguments, f"order-{order.number}")
        self._session.report.counts[f"orders answered with {reply.status}"] += 1
        if reply.is_ok:
            order.copies = 2 if has_quorum or node in self._deployment.pool else 1
            self._guarantees.check_copies(node, order)
        return reply.error

    async def _store_under_fault(self, step: Step, order: Order, token: Token) -> None:
        """The client misses the answer, and repeats the call with the same key.

        In a pool it turns to another node, and a crashed one stays down. Otherwise it waits for
        the same node. A partition stays, and a disk recovers.
        """
        session = self._session
        pool = self._deployment.pool
        was_calm = session.is_calm
        outage = step.options["strike"]
        victim = victim_of(session, step.node, step.options.get("victim", "primary"))
        send = partial(self._send, step, order, token)
        async with trio.open_nursery() as nursery:
            first_node = step.node if "route" in step.options else victim
            nursery.start_soon(self._send_first, step, order, token, first_node)
            await trio.sleep(int(step.options.get("us", 0)) / 1e6)
            await strike(session, victim, outage, step.options.get("files", ""))
            await trio.sleep(PATIENCE_S)
            if was_calm:
                await self._guarantees.check_writes_resume(victim)
            if victim in pool:
                node = next(member for member in pool if member != victim)
            else:
                node = victim
                self._world.repair_disk(node)
                await self._world.restart(node)
            is_due = was_calm and self._must_succeed(step, order)
            problem = await retry(partial(send, node), RESUME_S_MAX if is_due else PATIENCE_S)
            self._world.repair_disk(victim)
        if is_due:
            session.expect("H1", node, "a repeat with the same key succeeds", problem, "")

    def _must_succeed(self, step: Step, order: Order) -> bool:
        """False if the fault may hide a voter or a holder that the write needs."""
        if step.node in self._deployment.pool:
            return order.namespace == PRIVATE_APP or not self._deployment.has_partners
        needs_peers = order.namespace == REGIONAL_APP or "durability" in step.options
        return not (needs_peers and step.options["strike"] in ("partition", "cut-and-crash"))

    async def erase_customer(self, step: Step) -> None:
        """Erases the customer of the newest order, and asks for the certificate."""
        session = self._session
        orders = [
            order
            for order in self._guarantees.orders.values()
            if order.copies and self._deployment.may_write(step.node, order.namespace)
        ]
        if not orders:
            return
        order = orders[-1]
        copies = order.copies
        order.copies = 0  # after an error, either result is right
        terms = {"term": order.customer, "prefix": order.namespace, "allow_broad": True}
        done = await session.call(step.node, "subject_erase", **terms)
        if session.is_calm:
            outcome = [len(done["entries"]) > 0, done["problems"]]
            session.expect("P11", step.node, "an erasure finds its order", outcome, [True, []])
        if not done["entries"]:
            order.copies = copies
        elif not done["problems"]:
            order.erasure_copies = 1
            self._guarantees.note_case(order, step.node, done["case"])
            await self.certify(order)

    async def certify(self, order: Order) -> None:
        if order.case is None:
            return
        node, case = order.case
        since_ms = self._world.now_ms
        await self._world.advance(0.05)
        for holder in self._deployment.owners(order.namespace):
            if holder in self._world.running:
                await self._session.call(holder, "compact")
        found = await self._session.call(node, "subject_certificate", case=case, wait_s=1)
        self._guarantees.check_certificate(order, found["certificate"], since_ms)
