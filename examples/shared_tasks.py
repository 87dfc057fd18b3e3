"""Workers of three organisations share 300 tasks. One node is killed; each task is completed once.

Run it: python examples/shared_tasks.py
"""

import tempfile
import time
from collections import Counter, deque
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from hive import Client, Conflict, NotFound
from hive.errors import Refused, ResourceError, TransportError
from hive.testbed.federation import Federation, enable_governance
from hive.testbed.member import Member
from hive.testbed.task_sharing import NAMESPACE, coordinate, orderer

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


def work(node: Member) -> None:
    left = deque(TASKS)
    with node.connection() as hive:
        while left and node.pid:
            try:
                attempt(hive, left[0], node.org)
                left.popleft()
            except (Conflict, Refused, ResourceError, TransportError):  # taken, or a node is down
                left.rotate(-1)
                time.sleep(0.1 / len(left))


def share(federation: Federation, pool: ThreadPoolExecutor) -> None:
    nodes = federation.members
    workers = [pool.submit(work, node) for node in nodes]
    federation.wait(lambda _: len(completed) >= 100, nodes[:1], "to complete 100 tasks", 90)
    (killed := orderer(federation)).kill()
    print(f"killed {killed.name}, which ordered the claims")
    for each in workers:
        each.result(timeout=180)
    with federation.others(killed)[0].connection() as hive:
        results = {task: hive.get(key=task, namespace=NAMESPACE)["text"] for task in TASKS}
    assert len(dict(completed)) == len(completed)
    assert dict(completed).items() <= results.items()
    print(f"{len(results)} tasks, each completed once: {dict(Counter(results.values()))}")


def main() -> None:
    with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor() as pool:
        federation = Federation(Path(folder))
        federation.found()
        try:
            federation.start(nodes := federation.enrol_first_nodes())
            federation.wait(
                lambda x: x.call("status")["peers"]["connected"] == 2, nodes, "peers", 60
            )
            enable_governance(federation)
            coordinate(federation, 60)  # the owners approve a policy with `coordinated = true`
            share(federation, pool)
        finally:
            federation.stop()


if __name__ == "__main__":
    main()
