"""Workers of three organisations share 300 tasks. One node is killed; each task is completed once.

Run it: python examples/shared_tasks.py
"""

import time
from collections import Counter, deque
from concurrent.futures import ThreadPoolExecutor

from local_federation import Node, federation, wait_for

from hive import Client, Conflict, NotFound, Refused, ResourceError, TransportError, connect

NAMESPACE = "commons/tasks"
TASKS = [f"task/{number}" for number in range(300)]
completed: list[tuple[str, str]] = []


def attempt(hive: Client, task: str, worker: str) -> None:
    try:
        hive.get(key=task, namespace=NAMESPACE)
    except NotFound:
        # The claim keeps the others from starting the same work. It expires if this worker dies.
        hive.claim(task, namespace=NAMESPACE, ttl_s=5)
        # The condition accepts one result, even from a worker that has outlasted its claim.
        hive.remember(worker, key=task, namespace=NAMESPACE, if_absent=True)
        completed.append((task, worker))


def work(node: Node) -> None:
    left = deque(TASKS)
    with connect(node.home, opens_store=False) as hive:
        while left and node.process.poll() is None:
            try:
                attempt(hive, left[0], node.org)
                left.popleft()
            except Conflict, Refused, ResourceError, TransportError:  # taken, or a node is down
                left.rotate(-1)
                time.sleep(0.1 / len(left))


def coordinate(nodes: list[Node]) -> None:
    """Makes all three nodes voters and issuers, so that any one can fail, and approves a policy."""
    first, *others = clients = [node.client for node in nodes]
    wait_for("peers", lambda: all(each.status()["peers"]["connected"] == 2 for each in clients))
    roles = " ".join(f"--voter {node.org}-1 --issuer {node.org}" for node in nodes)
    nodes[0].run(f"governance enable {roles}")
    wait_for("voters", lambda: all(each.call("governance_status")["available"] for each in clients))
    policy = f'namespace = "{NAMESPACE}"\ncoordinated = true'
    action = first.call("policy_propose", source=policy, approve=True)["id"]
    for each in others:
        each.call("policy_approve", id=action)
    wait_for(
        "the policy",
        lambda: all(each.call("policy_action", id=action)["state"] == "active" for each in clients),
    )


def share(nodes: list[Node], pool: ThreadPoolExecutor) -> None:
    workers = [pool.submit(work, node) for node in nodes]
    wait_for("100 completed tasks", lambda: len(completed) >= 100)
    orderer = nodes[0].client.call("governance_status")["orderers"][NAMESPACE][0]
    running = {f"{node.org}-1": node for node in nodes}
    running.pop(orderer).process.kill()
    print(f"killed {orderer}, which ordered the claims")
    for each in workers:
        each.result(timeout=180)
    hive = next(iter(running.values())).client
    results = {task: hive.get(key=task, namespace=NAMESPACE)["text"] for task in TASKS}
    assert len(dict(completed)) == len(completed)
    assert dict(completed).items() <= results.items()
    print(f"{len(results)} tasks, each completed once: {dict(Counter(results.values()))}")


def main() -> None:
    with ThreadPoolExecutor() as pool, federation("acme", "bell", "corp") as nodes:
        coordinate(nodes)
        share(nodes, pool)


if __name__ == "__main__":
    main()
