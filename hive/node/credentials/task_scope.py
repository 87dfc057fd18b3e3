"""What a task token permits: some of its agent's actions, under one prefix."""

from __future__ import annotations

from dataclasses import field, replace
from typing import Final

from hive.errors import NotPermitted
from hive.lazy_dataclass import dataclass
from hive.trust.capability import RECALL, covers_namespace
from hive.trust.identity.issuing import names_of
from hive.trust.verification.chain import Chain
from hive.wire.ids import NAMESPACE_BYTES_MAX

ALWAYS_PERMITTED: Final = ("capabilities", "destination", "wait_durable")
NEVER_PERMITTED: Final = ("aggregate", "aggregate_budget")
"""These operations use the whole organisation's privacy budget, so no task may call them."""


@dataclass(frozen=True, slots=True)
class TaskScope:
    """The limits of one task token. The agent's own capabilities and the policies still apply."""

    name: str
    prefix: str
    actions: int
    signer: bytes = field(default=b"", compare=False, repr=False)
    """The key of the node that made the token."""

    def allows(self, action: int, namespace: str) -> bool:
        return self.actions & action == action and covers_namespace(self.prefix, namespace)

    def may_read(self, namespace: str) -> bool:
        return self.allows(RECALL, namespace)

    def may_call(self, operation: str, needs: int) -> bool:
        """True if the task may call an operation that requires one of the actions in `needs`.

        An operation that requires no action, such as voting, must be in `ALWAYS_PERMITTED`.
        """
        if operation in NEVER_PERMITTED:
            return False
        return operation in ALWAYS_PERMITTED or bool(self.actions & needs)

    def confine(self, prefix: str) -> str:
        """The part of a prefix that lies in the scope; raises `NotPermitted` if there is none."""
        if covers_namespace(prefix, self.prefix):
            return self.prefix
        if not covers_namespace(self.prefix, prefix):
            raise self.refusal(f"use {prefix[:NAMESPACE_BYTES_MAX]!r}")
        return prefix

    def narrow(self, chain: Chain) -> Chain:
        """The agent's trust chain with only the capabilities that the task may use."""
        capabilities = (
            replace(
                each,
                prefix=max(each.prefix, self.prefix, key=len),
                actions=each.actions & self.actions,
            )
            for each in chain.capabilities
            if covers_namespace(each.prefix, self.prefix)
            or covers_namespace(self.prefix, each.prefix)
        )
        return replace(chain, capabilities=tuple(each for each in capabilities if each.actions))

    def refusal(self, what: str) -> NotPermitted:
        return NotPermitted(
            f"the token of task {self.name} may not {what}",
            hint=f"it permits {', '.join(names_of(self.actions))} under {self.prefix}; "
            "its agent can create another with `task_token`",
        )
