"""Privacy budgets, as an application of the governance log.

An account records one organisation's privacy loss in the namespace of one grant, and only grows. A
grant's budget is compared with the sum of the accounts at, above or below its namespace, so
changing or moving the grant refunds nothing. Concurrent charges are applied in log order, and each
voucher is accepted once.

The log counts in integers. Voters accept a charge only if the payer's agent signed it and a holder
proposes it, so no other organisation can spend a budget. An asker whose request is replayed, or
sent to several holders, gets the same figures or none.
"""

from __future__ import annotations

from typing import Annotated, Final

from hive.policy.grants import Grant, Loss
from hive.policy.table import PolicyTable, overlaps
from hive.protocol.aggregates.messages import Charge, Namespace, Voucher
from hive.protocol.certified_log.application import Application, Applied, Validation
from hive.protocol.certified_log.entries import Command
from hive.protocol.certified_log.ledger import STATE_BYTES_MAX
from hive.protocol.fields import Id, Identity, Number
from hive.trust.capability import covers_namespace
from hive.wire.ids import Inception
from hive.wire.schema import Many, Part, Record, part, record

CHARGE: Final = "aggregate-charge"
VOUCHER_LIFE_MS: Final = 300_000
USED_COUNT_MAX: Final = 256
"""How many charged vouchers are kept per organisation. Any older voucher counts as used."""


@part
class _Account(Part):
    org: Identity
    namespace: Namespace
    rho: Number
    delta: Number


@part
class _Used(Part):
    org: Identity
    at_ms: Number
    voucher: Id

    def __lt__(self, other: _Used) -> bool:
        """Orders one organisation's vouchers by age."""
        return (self.at_ms, self.voucher) < (other.at_ms, other.voucher)


@record("aggregate-budgets", 1, bytes_max=STATE_BYTES_MAX)
class _Snapshot(Record):
    accounts: Annotated[tuple[_Account, ...], Many(2**20)] = ()
    used: Annotated[tuple[_Used, ...], Many(2**20)] = ()


class PrivacyBudgets(Application):
    """What each organisation has spent. Refusals are keys of `messages.REASONS`."""

    name = "aggregates"
    kinds = (CHARGE,)

    def __init__(self, policies: PolicyTable) -> None:
        self._policies = policies
        self._accounts: dict[tuple[Inception, str], Loss] = {}
        self._used: dict[Inception, list[_Used]] = {}

    def grants(self, *, prepared: bool = False) -> list[tuple[Inception, str, Grant]]:
        """The (organisation, namespace, grant) of each grant in the active policies. With
        `prepared`, uses the newest approved policies even if they are not active yet."""
        versions = (v for v in self._policies.versions if prepared or v.activated_at_ms)
        policies = {each.policy.namespace: each.policy for each in versions}
        return [
            (policies[name].org_ids[grant.org], name, grant)
            for name in sorted(policies)
            for grant in policies[name].aggregates
        ]

    def epoch(self, namespace: str) -> int:
        """The highest epoch of the policies at, above or below the namespace."""
        versions = (v for v in self._policies.versions if overlaps(v.policy.namespace, namespace))
        return max((each.epoch for each in versions), default=0)

    def spent(self, org: Inception, namespace: str) -> Loss:
        """An upper bound on the organisation's loss for any data in the namespace."""
        total = Loss()
        for (payer, name), loss in self._accounts.items():
            if payer == org and overlaps(name, namespace):
                total = total.plus(loss)
        return total

    def grant_for(self, voucher: Voucher) -> Grant | None:
        """The policy's grant of a privacy budget that the voucher is charged to.

        None if the voucher names another epoch, or a policy that is being activated changes it.
        """
        found = [each.grant(voucher.org) for each in self._policies.of(voucher.namespace).in_force]
        if not found[0] or found[0] != found[-1] or voucher.epoch != self.epoch(voucher.namespace):
            return None
        namespace, grant = found[0]
        return grant if namespace == voucher.namespace else None

    def is_used(self, voucher: Voucher) -> bool:
        used, one = self._used.get(voucher.org, []), _Used(voucher.org, voucher.at_ms, voucher.id)
        return one in used or (len(used) == USED_COUNT_MAX and one < used[0])

    def refusal(self, voucher: Voucher) -> str:
        """Why the voucher cannot be charged in the present state, or ""."""
        if self.is_used(voucher):
            return "already_charged"
        if (grant := self.grant_for(voucher)) is None:
            return "policy_changed"
        left = grant.budget.minus(self.spent(voucher.org, voucher.namespace))
        return "" if left.covers(voucher.cost) else "budget_spent"

    def validate(self, command: Command, check: Validation) -> str:
        charge = Charge.from_body_untrusted(command.payload)
        voucher, agent = charge.voucher, check.chain(charge.voucher.leaf)
        if agent is None or not charge.is_signed_by(agent):
            return "not_permitted"
        if not self._is_from_holder(command, voucher.namespace, check):
            return "not_held"
        if abs(check.at_ms - voucher.at_ms) > VOUCHER_LIFE_MS:
            return "clock_skew"
        return self.refusal(voucher)

    def _is_from_holder(self, command: Command, namespace: str, check: Validation) -> bool:
        """Whether a holder of the namespace proposed the charge. Voters see a voucher before it is
        charged, and could otherwise use up its budget without any query being answered."""
        node = check.chain(command.record)
        org = check.chain(node.record_ids[1]) if node else None
        if org and any(covers_namespace(each.prefix, namespace) for each in org.capabilities):
            return True
        return command.org in self._policies.of(namespace).holders

    def apply(self, command: Command, at: Applied) -> str:
        voucher = Charge.from_body_untrusted(command.payload).voucher
        if refusal := self.refusal(voucher):
            return refusal
        self.debit(voucher.org, voucher.namespace, voucher.cost)
        used = [*self._used.get(voucher.org, ()), _Used(voucher.org, voucher.at_ms, voucher.id)]
        self._used[voucher.org] = sorted(used)[-USED_COUNT_MAX:]
        return ""

    def debit(self, org: Inception, namespace: str, cost: Loss) -> None:
        self._accounts[org, namespace] = cost.plus(self._accounts.get((org, namespace), Loss()))

    def generation_started(self) -> None:
        """Counts every budget as spent after a reset, because lost entries may have charged it."""
        for org, namespace, grant in (*self.grants(), *self.grants(prepared=True)):
            self.debit(org, namespace, grant.budget.minus(self.spent(org, namespace)))

    def snapshot(self) -> bytes:
        if not self._accounts:
            return b""
        accounts = tuple(_Account(*key, *loss) for key, loss in self._accounts.items())
        return _Snapshot(accounts, tuple(x for each in self._used.values() for x in each)).to_body()

    def restore(self, state: bytes) -> None:
        snapshot = _Snapshot.from_body_untrusted(state) if state else _Snapshot()
        self._accounts = {(a.org, a.namespace): Loss(a.rho, a.delta) for a in snapshot.accounts}
        self._used = {}
        for each in snapshot.used:
            self._used.setdefault(each.org, []).append(each)
