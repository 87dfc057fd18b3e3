"""Workers on several nodes that share a list of tasks through a coordinated namespace."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Sequence
from typing import Final

from hive.errors import Conflict, HiveError, NotFound
from hive.testbed.federation import COMMONS, Federation
from hive.testbed.member import Member

NAMESPACE: Final = f"{COMMONS}/tasks"
CLAIM_S: Final = 5
PAUSE_S: Final = 0.1


def coordinate(federation: Federation, within_s: float, namespace: str = NAMESPACE) -> None:
    """All owners declare the namespace coordinated. The governance log must be enabled."""
    first, *others = federation.writers
    source = f'namespace = "{namespace}"\ncoordinated = true\n'
    action = first.call("policy_propose", source=source, approve=True)["id"]
    for member in others:
        member.call("policy_approve", id=action, wait_s=0)
    federation.wait(
        lambda each: each.call("policy_action", id=action)["state"] == "active",
        federation.writers,
        "to activate the policy",
        within_s,
        PAUSE_S,
    )


def orderer(federation: Federation, namespace: str = NAMESPACE) -> Member:
    return federation[federation.writers[0].call("governance_status")["orderers"][namespace][0]]


def work(member: Member, tasks: Sequence[str], completed: list[str], within_s: float) -> None:
    """Works until each task has a result or the node is killed. Appends what it completes.

    It fails if no further task gets a result for `within_s`, so a slow machine only takes longer.
    """
    left, deadline = deque(tasks), time.perf_counter() + within_s
    with member.connection() as client:
        while left and member.pid:
            if time.perf_counter() > deadline:
                raise member.failure(f"left {len(left)} tasks undone")
            task = left.popleft()
            try:
                try:
                    client.get(key=task, namespace=NAMESPACE)
                except NotFound:
                    client.claim(task, namespace=NAMESPACE, ttl_s=CLAIM_S)
                    client.remember(member.name, key=task, namespace=NAMESPACE, if_absent=True)
                    completed.append(task)
            except HiveError as error:  # another worker has it, or the orderer is changing
                left.append(task)
                time.sleep(PAUSE_S / len(left) if isinstance(error, Conflict) else PAUSE_S)
            else:
                deadline = time.perf_counter() + within_s
