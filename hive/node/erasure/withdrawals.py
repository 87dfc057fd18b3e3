"""Tells a withdrawal from a forget of the memory itself; see `hive.memory.relocation`."""

from __future__ import annotations

from hive.memory.deltas.bodies import ForgetBody
from hive.memory.deltas.log import Held, State
from hive.memory.relocation import WITHDRAWN
from hive.node.presentation import views
from hive.protocol.ports import StoreReader, binding_forgets


def forget_reasons(store: StoreReader, held: Held) -> list[str]:
    """The reason of each stored forget that erased a delta."""
    if held.state is not State.FORGOTTEN:
        return []
    forgets = (store.delta(forget.forgetting) for forget in binding_forgets(store, held.delta))
    bodies = (views.body_of(forget.delta) for forget in forgets if forget)
    return [body.reason for body in bodies if isinstance(body, ForgetBody)]


def is_withdrawn(store: StoreReader, held: Held) -> bool:
    """Whether only withdrawals have erased a delta, so that its memory lives on elsewhere."""
    reasons = forget_reasons(store, held)
    return bool(reasons) and all(reason.startswith(WITHDRAWN) for reason in reasons)
