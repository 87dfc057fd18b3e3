"""The policies that the steps of a run propose, and what is known of those in force."""

from __future__ import annotations

import tomllib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from ..script import GRANTED, REGIONAL

_FORBID: Final = '@id("deny") forbid (principal, action == Hive::Action::"supersede", resource);'


@dataclass(frozen=True, slots=True, kw_only=True)
class Policy:
    approval: str = ""
    """The action that needs approval, if any."""
    denies_supersede: bool = False
    audits_reads: bool = False
    is_coordinated: bool = False

    def text(self, namespace: str, *, has_partners: bool = True) -> str:
        lines = [f'namespace = "{namespace}"']
        if namespace == GRANTED and has_partners:
            lines += ['holders = ["bell"]', 'readers = ["bell", "cora"]']
        lines += ["audit_reads = true"] * self.audits_reads
        lines += ["coordinated = true"] * self.is_coordinated
        lines += [f"rules = '{_FORBID}'"] * self.denies_supersede
        if self.approval:
            lines += ["[approval]", 'approvers = ["acme"]', f'actions = ["{self.approval}"]']
        return "\n".join(lines)

    @classmethod
    def of_text(cls, text: str) -> Policy:
        found = tomllib.loads(text)
        return cls(
            approval=found["approval"]["actions"][0] if "approval" in found else "",
            denies_supersede="rules" in found,
            audits_reads="audit_reads" in found,
            is_coordinated="coordinated" in found,
        )


class Policies:
    def __init__(self) -> None:
        self.by_prefix: dict[str, Policy | None] = {}
        """None while a policy is changing, so that nodes may apply different ones."""

    def of(self, namespace: str) -> Policy | None:
        """The policy of a namespace or of one of its scopes."""
        prefix = "/".join(namespace.split("/")[: 3 if namespace.startswith(REGIONAL) else 2])
        below = (x for name, x in self.by_prefix.items() if name.startswith(f"{prefix}/"))
        return None if None in below else self.by_prefix.get(prefix, Policy())

    @property
    def may_hold_forgets(self) -> bool:
        """Whether a forget needs approval somewhere, or might."""
        return any(each is None or each.approval == "forget" for each in self.by_prefix.values())

    def doubt_all(self) -> None:
        """For a node that has gone back to an earlier state."""
        self.by_prefix = dict.fromkeys(self.by_prefix)

    def learn(
        self, shown: Iterable[Mapping[str, Any]], actions: Iterable[Mapping[str, Any]]
    ) -> None:
        """Takes the results of `policy_show` and `policy_pending` on settled nodes."""
        self.by_prefix = {each["namespace"]: Policy.of_text(each["source"]) for each in shown}
        self.by_prefix |= {each["namespace"]: None for each in actions if each["kind"] == "policy"}
